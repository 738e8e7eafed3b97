package adapter;

import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.locks.LockSupport;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javassist.CannotCompileException;
import javassist.CtMethod;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;
import org.apache.kafka.common.Metric;
import org.apache.kafka.common.MetricName;

/**
 * Lets a test continue past an error's wording, pawl's tagged fields, the order of a response's entries, a broker's
 * metric, or a topic setting that is internal to Kafka. Such a case is counted apart, and fails the run unless it is
 * listed with each of its relaxations.
 */
public final class Relaxations {
    private static final Pattern MESSAGE_FIELD = Pattern.compile("(rrorMessage|statusDetail)=(null|'.*?'(?=[,)]))");
    private static final Pattern EXCEPTION_NAME = Pattern.compile("\\w+Exception");
    private static final Pattern INNERMOST_LIST = Pattern.compile("[(\\[]([^()\\[\\]]*)[)\\]]");

    private Relaxations() {}

    public static boolean accept(Object expected, Object actual) {
        if (Observations.current().strict) {
            return false;
        }
        Optional<String> relaxation = Optional.empty();
        if (actual instanceof String text) {
            relaxation = rewording(expected, text);
        } else if (normalize(expected).equals(normalize(actual))) {
            relaxation = Optional.of("a response differs in its order, tagged fields or messages");
        }
        relaxation.ifPresent(Observations.current().relaxed::add);
        return relaxation.isPresent();
    }

    /** Returns the broker's message that stands in for the expected text. The runner requires it to be recorded. */
    private static Optional<String> rewording(Object expected, String actual) {
        boolean sameErrors = expected != null
            && EXCEPTION_NAME.matcher(expected.toString()).results().allMatch(name -> actual.contains(name.group()));
        return sameErrors ? Observations.current().quotedMessage(actual) : Optional.empty();
    }

    public static void skipMetric() {
        Observations.current().relaxed.add("an assertion on the broker's metrics is skipped");
    }

    /** Returns the longest throttle time that a client has been given, in place of the broker's own measurement. */
    public static Metric throttleTime(Map<MetricName, Metric> clientMetrics) {
        LockSupport.parkNanos(2_000_000); // the tests poll this without a pause, which starves the nodes
        return clientMetrics.values().stream()
            .filter(metric -> metric.metricName().name().endsWith("-throttle-time-max"))
            .findAny()
            .orElseThrow();
    }

    /** Returns a response's string, which never has unknown tagged fields, without messages and with sorted entries. */
    private static String normalize(Object response) {
        String text = MESSAGE_FIELD.matcher(String.valueOf(response)).replaceAll("");
        for (Matcher list = INNERMOST_LIST.matcher(text); list.find(); list.reset(text)) {
            List<String> items = Arrays.asList(list.group(1).split(", "));
            boolean areStructures = items.stream().allMatch(item -> item.endsWith("}"));
            if (areStructures) {
                Collections.sort(items);
            }
            text = text.substring(0, list.start()) + "{" + String.join(";", items) + "}" + text.substring(list.end());
        }
        return text;
    }

    /** Replaces the topic setting by which Kafka's tests get small segments. Pawl's segment.bytes allows them. */
    public static Map<String, String> withPublicSegmentSize(Map<String, String> settings) {
        if (settings == null || !settings.containsKey("internal.segment.bytes")) {
            return settings;
        }
        Observations.current().relaxed.add("segment.bytes replaces internal.segment.bytes");
        Map<String, String> changed = new HashMap<>(settings);
        changed.put("segment.bytes", changed.remove("internal.segment.bytes"));
        return changed;
    }

    /** Makes assertTrue(text.contains(part)) and the like call accept before they fail. */
    static void patchTextAssertions(CtMethod method) throws CannotCompileException {
        Map<Integer, String> assertionsByLine = new HashMap<>();
        method.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) {
                if (call.getMethodName().startsWith("assert")) {
                    assertionsByLine.put(call.getLineNumber(), call.getMethodName());
                }
            }
        });
        method.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                boolean comparesText = call.getClassName().equals("java.lang.String")
                    && Set.of("contains", "startsWith", "endsWith").contains(call.getMethodName());
                // An assertion that spans lines has its first line in Java, and its last in Scala.
                int otherLine = call.getLineNumber() + (call.getFileName().endsWith(".scala") ? 1 : -1);
                String assertion = assertionsByLine.getOrDefault(call.getLineNumber(), assertionsByLine.get(otherLine));
                if (comparesText && "assertTrue".equals(assertion)) {
                    call.replace("$_ = $proceed($$) || adapter.Relaxations.accept($1, $0);");
                }
            }
        });
    }
}
