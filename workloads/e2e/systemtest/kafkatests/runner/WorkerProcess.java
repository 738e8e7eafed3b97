package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;

/** A Worker in its sandbox. Closing it also ends all nodes that it has started. */
final class WorkerProcess implements AutoCloseable {
    private final Process process;
    private final int hangSeconds;

    WorkerProcess(Options options, Path log) throws IOException {
        hangSeconds = options.hangSeconds();
        String scratch = Files.createDirectories(options.out().resolve("scratch")).toString();
        String patched = options.pawl().isPresent() ? "classes/on-pawl" : "classes/on-kafka";
        String classPath = Stream.of(patched, "classes", "jars/*")
            .map(entry -> options.build().resolve(entry).toString())
            .collect(Collectors.joining(":"));
        process = new ProcessBuilder(
            options.source().resolve("sandbox").toString(), scratch,
            "java", "-ea", "-Xms128m", "-Xmx1500m", "-XX:TieredStopAtLevel=1", "-XX:ReservedCodeCacheSize=160m",
            "-XX:+UseSerialGC", "-XX:-UsePerfData", "-XX:+DisplayVMOutputToStderr", "-Xlog:disable",
            "-javaagent:" + options.build().resolve("jars/mockito-core-5.20.0.jar"), // it cannot attach in the sandbox
            "--add-exports=java.security.jgss/sun.security.krb5=ALL-UNNAMED", // for adapter.Kdc
            "-Djava.io.tmpdir=" + scratch,
            "-Dpawl=" + options.pawl().map(Path::toString).orElse(""),
            "-cp", classPath, Worker.class.getName(), options.out().toString())
            .redirectError(ProcessBuilder.Redirect.appendTo(log.toFile()))
            .start();
    }

    void send(List<TestMethod> methods) throws IOException {
        String line = methods.stream().map(TestMethod::toString).collect(Collectors.joining(" ", "", "\n"));
        process.outputWriter().append(line).flush();
    }

    /** Returns the next event. A worker that has none in time is killed. */
    String receive() throws IOException {
        var timeout = new CompletableFuture<Void>().completeOnTimeout(null, hangSeconds, TimeUnit.SECONDS);
        timeout.thenRun(this::close);
        String line = process.inputReader().readLine();
        if (!timeout.cancel(false)) {
            throw new IOException("stopped after " + hangSeconds + " s without a result");
        }
        if (line == null) {
            throw new IOException("the worker exited");
        }
        return line;
    }

    @Override
    public void close() {
        // The sandbox exits once its child, the JVM, and all other processes inside have gone.
        while (process.isAlive()) {
            process.children().forEach(ProcessHandle::destroyForcibly);
            process.onExit().completeOnTimeout(null, 1, TimeUnit.SECONDS).join();
        }
    }
}
