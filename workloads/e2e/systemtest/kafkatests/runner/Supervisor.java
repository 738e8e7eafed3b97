package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.List;
import java.util.Objects;
import java.util.Queue;
import java.util.concurrent.Callable;

/** Gives classes from a shared queue to one worker, and replaces a worker that hangs, exits or leaks clients. */
final class Supervisor implements Callable<Void> {
    private final Options options;
    private final Path log;
    private final Queue<List<TestMethod>> classes;
    private final Progress progress;
    private WorkerProcess worker;

    Supervisor(Options options, int number, Queue<List<TestMethod>> classes, Progress progress) {
        this.options = options;
        this.log = options.out().resolve("worker-" + number + ".log");
        this.classes = classes;
        this.progress = progress;
    }

    @Override
    public Void call() throws IOException {
        Files.deleteIfExists(log);
        try {
            for (var methods = classes.poll(); methods != null; methods = classes.poll()) {
                while (!methods.isEmpty()) {
                    run(methods);
                }
            }
        } finally {
            stopWorker();
        }
        return null;
    }

    /** Runs methods of one class, and removes from the list those that have a result, at least one. */
    private void run(List<TestMethod> pending) throws IOException {
        if (worker == null) {
            worker = new WorkerProcess(options, log);
        }
        // A failure outside a case belongs to the latest method, or to all methods if none has started.
        TestMethod latest = null;
        List<Result> cases = new ArrayList<>();
        String failure = null;
        try {
            worker.send(pending);
            Worker.Event event;
            do {
                String[] words = worker.receive().split(" ", 2);
                event = Worker.Event.valueOf(words[0]);
                switch (event) {
                    case METHOD_STARTED -> {
                        latest = TestMethod.parse(words[1]);
                        pending.remove(latest);
                        cases.clear();
                    }
                    case CASE_ENDED -> cases.add(Result.parse(words[1]));
                    case METHOD_ENDED -> progress.record(latest, cases);
                    case CLASS_FAILED -> failure = words[1];
                    case CLASS_ENDED -> {
                        boolean leakedClients = Boolean.parseBoolean(words[1]);
                        if (leakedClients) {
                            stopWorker();
                        }
                    }
                }
            } while (event != Worker.Event.CLASS_ENDED);
        } catch (IOException e) {
            failure = e.getMessage() + "; see " + log;
            stopWorker();
        }
        if (latest == null) {
            for (TestMethod method : pending) {
                fail(method, new ArrayList<>(), Objects.toString(failure, "JUnit did not run it"));
            }
            pending.clear();
        } else if (failure != null) {
            fail(latest, cases, failure);
        }
    }

    private void fail(TestMethod method, List<Result> cases, String detail) throws IOException {
        cases.add(new Result(method, cases.size() + 1, Result.Outcome.FAILED, 0, detail));
        progress.record(method, cases);
    }

    private void stopWorker() {
        if (worker != null) {
            worker.close();
            worker = null;
        }
    }
}
