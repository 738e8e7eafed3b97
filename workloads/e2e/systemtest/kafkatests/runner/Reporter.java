package runner;

import adapter.Cluster;
import adapter.Observations;
import java.io.IOException;
import java.io.PrintStream;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Optional;
import java.util.TreeSet;
import java.util.stream.Stream;
import org.junit.platform.engine.TestExecutionResult;
import org.junit.platform.engine.TestSource;
import org.junit.platform.engine.support.descriptor.MethodSource;
import org.junit.platform.launcher.TestExecutionListener;
import org.junit.platform.launcher.TestIdentifier;

/** Turns JUnit's events and the adapter's observations into a worker's events, and writes the logs of failed cases. */
final class Reporter implements TestExecutionListener {
    private final Path logs;
    private TestIdentifier runningMethod;
    private int cases;
    private long startMillis;

    Reporter(Path logs) {
        this.logs = logs;
    }

    static Optional<TestMethod> methodOf(Optional<TestSource> source) {
        return source.filter(MethodSource.class::isInstance)
            .map(MethodSource.class::cast)
            .map(method -> new TestMethod(method.getClassName(), method.getMethodName()));
    }

    @Override
    public void executionStarted(TestIdentifier test) {
        Optional<TestMethod> method = methodOf(test.getSource());
        if (method.isPresent() && runningMethod == null) {
            runningMethod = test;
            cases = 0;
            Worker.emit(Worker.Event.METHOD_STARTED, method.get());
        }
        Observations.reset();
        startMillis = System.currentTimeMillis();
    }

    @Override
    public void executionSkipped(TestIdentifier test, String reason) {
        executionStarted(test);
        executionFinished(test, TestExecutionResult.aborted(new Exception(reason)));
    }

    @Override
    public void executionFinished(TestIdentifier test, TestExecutionResult junit) {
        TestMethod method = methodOf(test.getSource()).orElse(null);
        if (method == null) {
            junit.getThrowable().ifPresent(e -> Worker.emit(Worker.Event.CLASS_FAILED, describe(e)));
            return;
        }
        if (test.isTest() || junit.getThrowable().isPresent()) {
            Cluster.reportExits();
            long millis = System.currentTimeMillis() - startMillis;
            var result = new Result(method, ++cases, outcome(junit), millis, detail(junit));
            if (result.failed()) {
                writeLog(result, test, junit);
            }
            Worker.emit(Worker.Event.CASE_ENDED, result.line());
        }
        if (test.equals(runningMethod)) {
            runningMethod = null;
            Worker.emit(Worker.Event.METHOD_ENDED, method);
        }
    }

    private static Result.Outcome outcome(TestExecutionResult junit) {
        Observations seen = Observations.current();
        if (!seen.crashes.isEmpty()) {
            return Result.Outcome.CRASHED;
        }
        if (junit.getStatus() == TestExecutionResult.Status.FAILED || !seen.faults.isEmpty()) {
            return Result.Outcome.FAILED;
        }
        if (junit.getStatus() == TestExecutionResult.Status.ABORTED) {
            return Result.Outcome.SKIPPED;
        }
        if (!seen.sentRequest()) {
            return Result.Outcome.NO_REQUEST;
        }
        return seen.relaxed.isEmpty() ? Result.Outcome.PASSED : Result.Outcome.RELAXED;
    }

    private static String detail(TestExecutionResult junit) {
        Observations seen = Observations.current();
        return Stream.concat(seen.crashes.stream(), seen.faults.stream()).findFirst()
            .or(() -> junit.getThrowable().map(error -> position(error) + describe(error)))
            .orElse(String.join(Message.SEPARATOR, new TreeSet<>(seen.relaxed)));
    }

    /** Returns the line of the test that failed, since many assertions say only "expected true". */
    private static String position(Throwable error) {
        return Stream.of(error.getStackTrace())
            .filter(frame -> String.valueOf(frame.getFileName()).matches(".*Test\\.(java|scala)"))
            .map(frame -> frame.getFileName() + ":" + frame.getLineNumber() + ": ")
            .findFirst()
            .orElse("");
    }

    static String describe(Throwable error) {
        Throwable cause = error;
        while (cause.getCause() != null) {
            cause = cause.getCause();
        }
        String text = error.toString().contains(cause.toString()) ? error.toString() : error + ": " + cause;
        String withoutPackages = text.replaceAll("\\b([a-z][a-z\\d]*\\.)+(?=\\w+(Exception|Error)\\b)", "");
        return withoutPackages.replaceAll("\\s+", " ");
    }

    private void writeLog(Result result, TestIdentifier test, TestExecutionResult junit) {
        try (var out = new PrintStream(logs.resolve(result.name() + ".log").toFile())) {
            out.println(test.getDisplayName());
            junit.getThrowable().ifPresent(e -> e.printStackTrace(out));
            for (Path file : Observations.current().files) {
                out.println("\n==> " + file.getFileName());
                Files.copy(file, out);
            }
        } catch (IOException e) {
            e.printStackTrace();
        }
    }
}
