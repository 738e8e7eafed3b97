package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.Set;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;

/** The contents of expected-failures.txt, which describes its own format. */
record Expectations(Map<String, Entry> byTest) {
    enum Kind { INTERNALS, MISSING, RULE, RACE, RELAXED }

    /** A listed class, method or case. */
    record Entry(String test, Kind kind, List<Message> messages) {
        boolean explains(Result.Outcome outcome) {
            return outcome == (kind == Kind.RELAXED ? Result.Outcome.RELAXED : Result.Outcome.FAILED);
        }

        List<Message> unrecorded(Result result) {
            return Message.of(result).filter(actual -> messages.stream().noneMatch(m -> m.matches(actual))).toList();
        }
    }

    static final String MESSAGE_PREFIX = "    > ";
    private static final Pattern REASON =
        Pattern.compile("(internals|missing|relaxed|(?:rule|race) ([a-z-]+)): .+");

    /** Rejects a test that is not in the catalog, and a rule that is not in the text of compatibility.md. */
    static Expectations read(Path file, List<TestMethod> catalog, String compatibility) throws IOException {
        Set<String> known = new HashSet<>();
        catalog.forEach(method -> known.addAll(List.of(method.className(), method.toString())));
        Map<String, Entry> byTest = new HashMap<>();
        Kind kind = null;
        Entry entry = null;
        for (String line : Files.readAllLines(file)) {
            String text = line.strip();
            Matcher reason = REASON.matcher(line);
            if (reason.matches()) {
                String rule = reason.group(2);
                require(rule == null || compatibility.contains("| `" + rule + "` |"), file, "unknown rule", rule);
                kind = Kind.valueOf(reason.group(1).split(" ")[0].toUpperCase(Locale.ROOT));
            } else if (text.isEmpty()) {
                kind = null;
                entry = null;
            } else if (line.startsWith(MESSAGE_PREFIX)) {
                require(entry != null, file, "no test for", text);
                entry.messages.add(new Message(line.substring(MESSAGE_PREFIX.length())));
            } else if (!text.startsWith("#")) {
                require(known.contains(text.replaceFirst("\\[\\d+]$", "")), file, "unknown test", text);
                require(kind != null, file, "no reason for", text);
                entry = new Entry(text, kind, new ArrayList<>());
                require(byTest.put(text, entry) == null, file, "second entry for", text);
            }
        }
        return new Expectations(byTest);
    }

    private static void require(boolean condition, Path file, String problem, String subject) {
        if (!condition) {
            throw new IllegalArgumentException(file + ": " + problem + " " + subject);
        }
    }

    Optional<Kind> reason(Result result) {
        return entry(result).map(Entry::kind);
    }

    Optional<Entry> entry(Result result) {
        return Stream.of(result.name(), result.method().toString(), result.method().className())
            .map(byTest::get)
            .filter(Objects::nonNull)
            .findFirst();
    }

    boolean allows(Result result) {
        Entry listed = entry(result).orElse(null);
        return switch (result.outcome()) {
            case PASSED, NO_REQUEST, SKIPPED -> listed == null || listed.kind == Kind.RACE;
            case RELAXED, FAILED ->
                listed != null && listed.explains(result.outcome()) && listed.unrecorded(result).isEmpty();
            case CRASHED -> false;
        };
    }
}
