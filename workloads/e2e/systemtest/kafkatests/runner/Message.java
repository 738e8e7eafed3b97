package runner;

import java.util.regex.Pattern;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** How a listed test fails, or what is relaxed for it. An asterisk stands for any text. */
record Message(String text) {
    /** Separates the relaxations in a result's detail. */
    static final String SEPARATOR = " | ";
    private static final int MAX_LENGTH = 200;
    /** What differs between runs. */
    private static final Pattern VARIABLE = Pattern.compile(String.join("|",
        "(?<![\\w/])/[\\w.-]+/[^\\s,;)]+", // a path
        "\\p{XDigit}{8}(-\\p{XDigit}{4}){3}-\\p{XDigit}{12}", // a UUID
        "(?<![\\w-])[\\w-]{21}[AQgw](?![\\w-])", // one in base64
        "(?<=@)\\p{XDigit}{5,}", // an object's hash
        "(?<=[Nn]ode |[Bb]roker )\\d+",
        "(?<!\\.java:|\\.scala:|\\d)\\d{4,}(\\.\\d+)?|\\d+\\.\\d{4,}")); // a port, a time or a rate

    /** Returns the one message of a failure, or one for each relaxation. */
    static Stream<Message> of(Result result) {
        return result.failed()
            ? Stream.of(new Message(result.detail().strip()))
            : Stream.of(result.detail().split(Pattern.quote(SEPARATOR))).map(String::strip).map(Message::new);
    }

    /** Returns a message that also matches this one in other runs. */
    Message generalize() {
        String general = VARIABLE.matcher(text).replaceAll("*");
        return new Message(general.length() > MAX_LENGTH ? general.substring(0, MAX_LENGTH) + "*" : general);
    }

    boolean matches(Message actual) {
        String pattern = Stream.of(text.split("\\*+", -1)).map(Pattern::quote).collect(Collectors.joining(".*"));
        return actual.text.matches(pattern);
    }
}
