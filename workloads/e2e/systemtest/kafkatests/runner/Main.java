package runner;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Queue;
import java.util.concurrent.ConcurrentLinkedQueue;
import java.util.concurrent.ExecutorService;
import java.util.concurrent.Executors;
import java.util.concurrent.Future;
import java.util.stream.Collectors;

/** Runs the tests that the arguments select, or all. The exit status is 1 if any result is unexpected. */
public final class Main {
    private static final Path COMPATIBILITY = Path.of("docs/reference/compatibility.md");
    /** These classes fail unless their clients get enough CPU time to exceed a quota. */
    private static final List<String> RUN_ALONE = List.of("ClientIdQuotaTest", "UserClientIdQuotaTest", "UserQuotaTest");

    private final Options options = Options.fromProperties();
    private final Results results = new Results(Files.createDirectories(options.out()));
    private final List<TestMethod> catalog;
    private final Path list = options.source().resolve("expected-failures.txt");
    private Expectations expectations;

    private Main() throws IOException {
        catalog = Files.readAllLines(options.build().resolve("classes/catalog.txt")).stream()
            .map(TestMethod::parse)
            .toList();
        expectations = readExpectations();
    }

    private Expectations readExpectations() throws IOException {
        return options.pawl().isPresent()
            ? Expectations.read(list, catalog, Files.readString(COMPATIBILITY))
            : new Expectations(Map.of());
    }

    public static void main(String[] selectors) throws Exception {
        try {
            var main = new Main();
            List<TestMethod> selected = main.select(List.of(selectors));
            if (!main.options.recount()) {
                main.run(main.pending(selected));
            }
            System.exit(main.report(selected) ? 0 : 1);
        } catch (IllegalArgumentException e) {
            System.err.println(e.getMessage());
            System.exit(2);
        }
    }

    private List<TestMethod> select(List<String> selectors) {
        for (String selector : selectors) {
            if (catalog.stream().noneMatch(method -> method.matches(selector))) {
                throw new IllegalArgumentException("no cluster test matches " + selector);
            }
        }
        return catalog.stream().filter(m -> selectors.isEmpty() || selectors.stream().anyMatch(m::matches)).toList();
    }

    /** Returns the methods that must run, and deletes their earlier results. */
    private List<TestMethod> pending(List<TestMethod> selected) throws IOException {
        List<TestMethod> pending = new ArrayList<>();
        for (TestMethod method : selected) {
            List<Result> earlier = options.resume() ? results.read(method) : List.of();
            if (earlier.isEmpty() || !earlier.stream().allMatch(expectations::allows)) {
                results.delete(method);
                pending.add(method);
            }
        }
        System.out.printf("Running %d of %d selected methods.%n", pending.size(), selected.size());
        return pending;
    }

    private void run(List<TestMethod> methods) throws Exception {
        var progress = new Progress(results, expectations, methods.size());
        Map<Boolean, List<TestMethod>> runsAlone = methods.stream()
            .collect(Collectors.partitioningBy(method -> RUN_ALONE.stream().anyMatch(method::matches)));
        run(runsAlone.get(false), 1, options.workers(), progress);
        run(runsAlone.get(true), options.workers() + 1, 1, progress);
    }

    /** Runs methods on workers that are numbered from firstWorker, and waits for them. */
    private void run(List<TestMethod> methods, int firstWorker, int workers, Progress progress) throws Exception {
        Queue<List<TestMethod>> largestFirst = methods.stream()
            .collect(Collectors.groupingBy(TestMethod::className, Collectors.toCollection(ArrayList::new)))
            .values().stream()
            .sorted(Comparator.comparingInt(ofClass -> -ofClass.size()))
            .collect(Collectors.toCollection(ConcurrentLinkedQueue::new));
        List<Supervisor> supervisors = new ArrayList<>();
        for (int number = firstWorker; number < firstWorker + workers; number++) {
            supervisors.add(new Supervisor(options, number, largestFirst, progress));
        }
        ExecutorService threads = Executors.newCachedThreadPool();
        List<Future<Void>> ended = threads.invokeAll(supervisors);
        threads.shutdown();
        for (Future<Void> supervisor : ended) {
            supervisor.get();
        }
    }

    private boolean report(List<TestMethod> selected) throws IOException {
        List<Result> cases = new ArrayList<>();
        for (TestMethod method : selected) {
            if (!results.has(method)) {
                throw new IllegalArgumentException(options.out() + " has no result of " + method + "; run with RESUME=1");
            }
            cases.addAll(results.read(method));
        }
        if (options.record()) {
            List<TestMethod> unselected = catalog.stream().filter(method -> !selected.contains(method)).toList();
            new Recorder(expectations, cases, unselected).rewrite(list);
            expectations = readExpectations();
        }
        var summary = new Summary(cases, expectations);
        summary.print();
        if (summary.unexpected().isEmpty()) {
            return true;
        }
        System.out.printf("%nUnexpected results: %d. Logs are in %s. Add RESUME=1 to repeat only those methods.%n",
            summary.unexpected().size(), options.out());
        return false;
    }
}
