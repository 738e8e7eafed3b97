package runner;

import java.lang.reflect.Modifier;
import java.util.Collections;
import java.util.Set;
import java.util.TreeSet;
import java.util.jar.JarEntry;
import java.util.jar.JarFile;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.NotFoundException;
import org.apache.kafka.common.test.api.ClusterTemplate;
import org.apache.kafka.common.test.api.ClusterTest;
import org.apache.kafka.common.test.api.ClusterTests;

/** Prints the methods in the given test jars that use one of Kafka's cluster harnesses. */
public final class Catalog {
    /** The harnesses that plain JUnit tests use. All other cluster tests have an annotation of their own. */
    private static final Pattern HARNESS =
        Pattern.compile(".*/(QuorumTestHarness|KafkaClusterTestKit|Embedded(Kafka|Connect)\\w*)");

    /** Of the storage module only the transaction suite runs. Its other cluster tests are of Kafka's plugins and files. */
    private static final Pattern STORAGE_TESTS = Pattern.compile(".*/Transactions(?!WithTieredStore)\\w*Test.class");

    private Catalog() {}

    public static void main(String[] jars) throws Exception {
        Set<String> methods = new TreeSet<>();
        for (String path : jars) {
            try (var jar = new JarFile(path)) {
                for (JarEntry entry : Collections.list(jar.entries())) {
                    String name = entry.getName();
                    if (path.contains("/kafka-storage-") ? STORAGE_TESTS.matcher(name).matches() : name.endsWith("Test.class")) {
                        addMethods(ClassPool.getDefault().makeClassIfNew(jar.getInputStream(entry)), methods);
                    }
                }
            }
        }
        methods.forEach(System.out::println);
    }

    private static void addMethods(CtClass type, Set<String> methods) throws NotFoundException {
        if (Modifier.isAbstract(type.getModifiers())) {
            return;
        }
        boolean usesHarness = usesHarness(type);
        for (CtMethod method : type.getMethods()) {
            boolean isClusterTest = Stream.of(ClusterTest.class, ClusterTests.class, ClusterTemplate.class)
                .anyMatch(method::hasAnnotation);
            boolean isPlainTest = Stream.of("api.Test", "api.RepeatedTest", "params.ParameterizedTest")
                .anyMatch(name -> method.hasAnnotation("org.junit.jupiter." + name));
            if (isClusterTest || usesHarness && isPlainTest) {
                methods.add(new TestMethod(type.getName(), method.getName()).toString());
            }
        }
    }

    private static boolean usesHarness(CtClass type) throws NotFoundException {
        if (type == null) {
            return false;
        }
        Set<String> references = type.getClassFile2().getConstPool().getClassNames();
        return references.stream().anyMatch(HARNESS.asMatchPredicate()) || usesHarness(type.getSuperclass());
    }
}
