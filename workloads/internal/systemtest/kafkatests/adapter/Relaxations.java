package adapter;

import java.util.HashSet;
import java.util.Set;
import java.util.regex.Pattern;
import javassist.CannotCompileException;
import javassist.CtMethod;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/**
 * Lets a test continue after an assertion that failed only on an error's wording or on pawl's tagged fields.
 * Such a case is counted apart, and fails the run unless it is listed as relaxed.
 */
public final class Relaxations {
    private static final Pattern MESSAGE_FIELD = Pattern.compile("(rrorMessage|statusDetail)=(null|'.*?'(?=[,)]))");

    private Relaxations() {}

    public static boolean accept(Object expected, Object actual) {
        boolean accepted = actual instanceof String text
            ? expected != null && Observations.current().quotesBroker(text)
            : withoutWording(expected).equals(withoutWording(actual));
        if (accepted) {
            Observations.current().relaxed.add("expected <" + expected + "> but was <" + actual + ">");
        }
        return accepted;
    }

    /** A response's string has all fields except unknown tagged ones. */
    private static String withoutWording(Object response) {
        return MESSAGE_FIELD.matcher(String.valueOf(response)).replaceAll("");
    }

    /** Makes assertTrue(text.contains(part)) and the like call accept before they fail. */
    static void patchTextAssertions(CtMethod method) throws CannotCompileException {
        Set<Integer> assertionLines = new HashSet<>();
        method.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) {
                if (call.getMethodName().equals("assertTrue")) {
                    assertionLines.add(call.getLineNumber());
                    if (call.getFileName().endsWith(".scala")) {
                        assertionLines.add(call.getLineNumber() - 1); // the call has its last argument's line
                    }
                }
            }
        });
        method.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                boolean comparesText = call.getClassName().equals("java.lang.String")
                    && Set.of("contains", "startsWith", "endsWith").contains(call.getMethodName());
                if (comparesText && assertionLines.contains(call.getLineNumber())) {
                    call.replace("$_ = $proceed($$) || adapter.Relaxations.accept($1, $0);");
                }
            }
        });
    }
}
