package runner;

import java.io.IOException;
import java.util.HashSet;
import java.util.List;
import java.util.Set;

/** Stores and prints each method's results as they arrive. */
final class Progress {
    private final Results results;
    private final Expectations expectations;
    private final int total;
    private final Set<TestMethod> ended = new HashSet<>();

    Progress(Results results, Expectations expectations, int total) {
        this.results = results;
        this.expectations = expectations;
        this.total = total;
    }

    synchronized void record(TestMethod method, List<Result> cases) throws IOException {
        results.write(method, cases);
        ended.add(method);
        String verdict = "ok";
        if (!cases.stream().allMatch(expectations::allows)) {
            verdict = "UNEXPECTED";
        } else if (cases.stream().anyMatch(result -> expectations.reason(result).isPresent())) {
            verdict = "as listed";
        }
        System.out.printf("%4d/%d %-10s %s%n", ended.size(), total, verdict, method);
    }
}
