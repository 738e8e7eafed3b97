import java.io.*;
import java.lang.reflect.InvocationTargetException;
import java.util.*;
import java.util.concurrent.*;
import java.util.regex.Pattern;

import com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.kafka.common.utils.internals.Exit;

/**
 * Runs Kafka's command-line tools one after another in a single JVM, which saves seconds
 * for each. It reads one JSON Request per line and writes one JSON Result.
 */
public class Tools {
    /** A tool that does not end by itself is stopped once its output matches until. */
    public record Request(String tool, String[] args, String stdin, String until) {}

    public record Result(int status, String output) {}

    private static final long TIMEOUT_NANOS = TimeUnit.MINUTES.toNanos(3);

    /** The tools' standard output and error. It stays the same, since loggers keep a reference. */
    private static final ByteArrayOutputStream OUTPUT = new ByteArrayOutputStream();

    private static class Exited extends Error {}

    public static void main(String[] args) throws Exception {
        var requests = new BufferedReader(new InputStreamReader(System.in));
        var results = System.out;
        var json = new ObjectMapper();
        for (String line; (line = requests.readLine()) != null; ) {
            results.println(json.writeValueAsString(run(json.readValue(line, Request.class))));
        }
        Runtime.getRuntime().halt(0);
    }

    private static Result run(Request request) throws Exception {
        var result = new CompletableFuture<Result>(); // the first exit counts
        var hooks = new CopyOnWriteArrayList<Runnable>();
        Exit.Procedure exit = (code, message) -> {
            result.complete(new Result(code, OUTPUT.toString()));
            throw new Exited();
        };
        Exit.setExitProcedure(exit);
        Exit.setHaltProcedure(exit);
        Exit.setShutdownHookAdder((name, hook) -> hooks.add(hook));
        OUTPUT.reset();
        System.setIn(new ByteArrayInputStream(request.stdin().getBytes()));
        System.setOut(new PrintStream(OUTPUT, true));
        System.setErr(new PrintStream(OUTPUT, true));

        var main = Class.forName("org.apache.kafka.tools." + request.tool()).getMethod("main", String[].class);
        var thread = new Thread(() -> {
            try {
                main.invoke(null, (Object) request.args());
                if (request.until().isEmpty()) {
                    result.complete(new Result(0, OUTPUT.toString()));
                }
            } catch (InvocationTargetException | IllegalAccessException e) {
                if (!result.isDone()) {
                    e.printStackTrace();
                    result.complete(new Result(1, OUTPUT.toString()));
                }
            }
        });
        thread.start();
        var until = Pattern.compile(request.until());
        for (long start = System.nanoTime(); !result.isDone(); Thread.sleep(10)) {
            if (!request.until().isEmpty() && until.matcher(OUTPUT.toString()).find()) {
                result.complete(new Result(0, OUTPUT.toString()));
            } else if (System.nanoTime() - start > TIMEOUT_NANOS) {
                return new Result(-1, "timed out after printing:\n" + OUTPUT);
            }
        }
        hooks.forEach(Runnable::run);
        thread.join(TimeUnit.NANOSECONDS.toMillis(TIMEOUT_NANOS));
        return result.get();
    }
}
