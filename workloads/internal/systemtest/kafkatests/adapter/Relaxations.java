package adapter;

import java.util.Arrays;
import java.util.Collections;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import javassist.CannotCompileException;
import javassist.CtMethod;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/**
 * Lets a test continue past an error's wording, pawl's tagged fields, the order of a response's entries, or a topic
 * setting that is internal to Kafka. Such a case is counted apart, and fails the run unless it is listed as relaxed.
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
        boolean accepted = actual instanceof String text
            ? expected != null && isRewording(expected.toString(), text)
            : normalize(expected).equals(normalize(actual));
        if (accepted) {
            Observations.current().relaxed.add("expected <" + expected + "> but was <" + actual + ">");
        }
        return accepted;
    }

    private static boolean isRewording(String expected, String actual) {
        boolean sameErrors = EXCEPTION_NAME.matcher(expected).results().allMatch(name -> actual.contains(name.group()));
        return sameErrors && Observations.current().quotesBroker(actual);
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
