package runner;

import adapter.Cluster;
import java.io.BufferedReader;
import java.io.IOException;
import java.io.InputStreamReader;
import java.io.PrintStream;
import java.nio.charset.StandardCharsets;
import java.nio.file.Path;
import java.util.List;
import java.util.stream.Stream;
import org.junit.platform.engine.FilterResult;
import org.junit.platform.engine.discovery.DiscoverySelectors;
import org.junit.platform.launcher.Launcher;
import org.junit.platform.launcher.LauncherDiscoveryRequest;
import org.junit.platform.launcher.PostDiscoveryFilter;
import org.junit.platform.launcher.core.LauncherDiscoveryRequestBuilder;
import org.junit.platform.launcher.core.LauncherFactory;

/**
 * The JVM that runs tests. Each line of its input lists methods of one class. Each line of its output is an event,
 * a space and an argument. The tests' own output goes to standard error.
 */
public final class Worker {
    enum Event { METHOD_STARTED, CASE_ENDED, METHOD_ENDED, CLASS_FAILED, CLASS_ENDED }

    private static final PrintStream EVENTS = System.out;

    private Worker() {}

    static void emit(Event event, Object argument) {
        EVENTS.println(event + " " + argument);
    }

    /** The argument is the directory for the logs of failed cases. */
    public static void main(String[] args) throws IOException {
        System.setOut(System.err);
        // The tests' key stores need no costly protection.
        for (String use : List.of("keyPbe", "certPbe", "mac")) {
            System.setProperty("keystore.pkcs12." + use + "IterationCount", "1");
        }
        var input = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
        Launcher launcher = LauncherFactory.create();
        for (String line = input.readLine(); line != null; line = input.readLine()) {
            List<TestMethod> methods = Stream.of(line.split(" ")).map(TestMethod::parse).toList();
            try {
                launcher.execute(request(methods), new Reporter(Path.of(args[0])));
            } catch (RuntimeException e) {
                e.printStackTrace();
                emit(Event.CLASS_FAILED, Reporter.describe(e));
            }
            Cluster.forgetAll();
            emit(Event.CLASS_ENDED, hasLeakedClients());
        }
    }

    private static LauncherDiscoveryRequest request(List<TestMethod> methods) {
        PostDiscoveryFilter selected = test ->
            FilterResult.includedIf(Reporter.methodOf(test.getSource()).map(methods::contains).orElse(true));
        return LauncherDiscoveryRequestBuilder.request()
            .selectors(DiscoverySelectors.selectClass(methods.get(0).className()))
            .filters(selected)
            .configurationParameter("junit.jupiter.extensions.autodetection.enabled", "true")
            // Kafka's tests read their parameters from these names.
            .configurationParameter("junit.jupiter.params.displayname.default", "{displayName}.{argumentsWithNames}")
            .build();
    }

    private static boolean hasLeakedClients() {
        return Thread.getAllStackTraces().keySet().stream()
            .anyMatch(thread -> thread.getName().matches("kafka-.*|consumer_background.*|.*StreamThread.*"));
    }
}
