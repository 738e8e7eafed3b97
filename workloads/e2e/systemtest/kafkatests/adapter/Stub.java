package adapter;

import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.util.Map;
import java.util.Optional;
import java.util.concurrent.ConcurrentHashMap;
import java.util.stream.Stream;
import javassist.util.proxy.Proxy;
import javassist.util.proxy.ProxyFactory;
import org.objenesis.ObjenesisHelper;

/** Makes instances of Kafka's classes that have only a few methods. Any other throws NeedsInternals. */
public final class Stub {
    private static final Map<Class<?>, Class<?>> SUBCLASSES = new ConcurrentHashMap<>();

    private Stub() {}

    /** Returns a stub that passes each call to the target's method with the same name and number of parameters. */
    static <T> T of(Class<T> type, Object target) {
        var stub = (Proxy) ObjenesisHelper.newInstance(SUBCLASSES.computeIfAbsent(type, Stub::subclass));
        stub.setHandler((self, method, original, args) -> {
            Optional<Method> own = find(target, method.getName(), args);
            if (own.isEmpty() || !method.getReturnType().isAssignableFrom(own.get().getReturnType())) {
                throw new NeedsInternals(type.getSimpleName() + "." + method.getName());
            }
            return call(target, method.getName(), args);
        });
        return type.cast(stub);
    }

    public static Object call(Object target, String name, Object[] args) throws Throwable {
        try {
            return find(target, name, args).orElseThrow().invoke(target, args);
        } catch (InvocationTargetException e) {
            throw e.getCause();
        }
    }

    private static Optional<Method> find(Object target, String name, Object[] args) {
        return Stream.of(target.getClass().getDeclaredMethods())
            .filter(method -> method.getName().equals(name) && method.getParameterCount() == args.length)
            .findAny();
    }

    private static Class<?> subclass(Class<?> type) {
        var factory = new ProxyFactory();
        if (type.isInterface()) {
            factory.setInterfaces(new Class<?>[] {type});
        } else {
            factory.setSuperclass(type);
        }
        // Scala's default arguments are methods too.
        factory.setFilter(m -> m.getDeclaringClass() != Object.class && !m.getName().contains("$default$"));
        return factory.createClass();
    }
}
