package adapter;

import java.util.regex.Pattern;

/**
 * Lets a test continue after an assertEquals that failed only on an error's wording or on pawl's tagged fields.
 * Such a case is counted apart, and fails the run unless it is listed as relaxed.
 */
public final class Relaxations {
    private static final Pattern MESSAGE_FIELD = Pattern.compile("(rrorMessage|statusDetail)=(null|'.*?'(?=[,)]))");
    private static final Pattern SENTENCE = Pattern.compile("\\S+( \\S+){2,} ?");

    private Relaxations() {}

    public static boolean accept(Object expected, Object actual) {
        boolean accepted = isSentence(expected) && isSentence(actual) || isSameResponse(expected, actual);
        if (accepted) {
            Observations.current().relaxed.add("expected <" + expected + "> but was <" + actual + ">");
        }
        return accepted;
    }

    private static boolean isSentence(Object value) {
        return value instanceof String text && SENTENCE.matcher(text).matches();
    }

    private static boolean isSameResponse(Object expected, Object actual) {
        return !(expected instanceof String) && withoutWording(expected).equals(withoutWording(actual));
    }

    /** A response's string has all fields except unknown tagged ones. */
    private static String withoutWording(Object response) {
        return MESSAGE_FIELD.matcher(String.valueOf(response)).replaceAll("");
    }
}
