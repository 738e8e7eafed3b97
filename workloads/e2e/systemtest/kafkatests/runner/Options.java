package runner;

import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;

/** The options of a run, which the Makefile passes as system properties. Without pawl, the tests run on Kafka. */
record Options(Path source, Path build, Path out, Optional<Path> pawl, int workers, int hangSeconds,
               boolean resume, boolean recount, boolean record) {
    static Options fromProperties() {
        var options = new Options(
            path("source"),
            path("build"),
            path("out"),
            isSet("pawl") ? Optional.of(path("pawl")) : Optional.empty(),
            positive("workers", 3 * Runtime.getRuntime().availableProcessors()),
            positive("hang", 300),
            isSet("resume"),
            isSet("recount"),
            isSet("record"));
        if (options.record && options.pawl.isEmpty()) {
            throw new IllegalArgumentException("a run on Kafka has no messages to record");
        }
        if (!options.recount && !options.pawl.map(Files::isExecutable).orElse(true)) {
            throw new IllegalArgumentException(path("pawl") + " is not a program");
        }
        return options;
    }

    private static boolean isSet(String name) {
        return !System.getProperty(name, "").isEmpty();
    }

    private static Path path(String name) {
        return Path.of(System.getProperty(name)).toAbsolutePath();
    }

    private static int positive(String name, int byDefault) {
        int value = isSet(name) ? Integer.getInteger(name, 0) : byDefault;
        if (value <= 0) {
            throw new IllegalArgumentException(name + " must be a positive number, not " + System.getProperty(name));
        }
        return value;
    }
}
