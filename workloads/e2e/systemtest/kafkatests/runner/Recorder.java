package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;

/** Writes the messages of a run into expected-failures.txt. It never lists a test or changes a reason. */
record Recorder(Expectations expectations, List<Result> cases, List<TestMethod> unselected) {
    void rewrite(Path file) throws IOException {
        List<String> lines = new ArrayList<>();
        for (String line : Files.readAllLines(file)) {
            if (!line.startsWith(Expectations.MESSAGE_PREFIX)) {
                lines.add(line);
            }
            Expectations.Entry entry = expectations.byTest().get(line.strip());
            if (entry != null) {
                messages(entry).forEach(message -> lines.add(Expectations.MESSAGE_PREFIX + message.text()));
            }
        }
        Files.write(file, lines);
    }

    /** Keeps the recorded messages that still occur or that this run cannot rule out, and adds the new ones. */
    private List<Message> messages(Expectations.Entry entry) {
        List<Message> seen = cases.stream()
            .filter(result -> expectations.entry(result).orElse(null) == entry && entry.explains(result.outcome()))
            .flatMap(Message::of)
            .toList();
        List<Message> messages = new ArrayList<>(entry.messages());
        boolean ranWhole = !seen.isEmpty() && unselected.stream().noneMatch(method -> method.matches(entry.test()));
        if (ranWhole && entry.kind() != Expectations.Kind.RACE) {
            messages.removeIf(message -> seen.stream().noneMatch(message::matches));
        }
        for (Message actual : seen) {
            if (messages.stream().noneMatch(message -> message.matches(actual))) {
                messages.add(actual.generalize());
            }
        }
        return messages;
    }
}
