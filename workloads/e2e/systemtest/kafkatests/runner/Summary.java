package runner;

import java.util.List;
import java.util.Locale;

/** Prints the unexpected results of a run, and its counts as the table of results.md. */
record Summary(List<Result> cases, Expectations expectations) {
    private enum Row {
        PASSED("pass"),
        RELAXED("pass with a relaxation"),
        RULE("fail on a documented difference"),
        UNEXPLAINED("fail without a listed reason"),
        MISSING("need a missing feature"),
        INTERNALS("need Kafka's internals"),
        NO_REQUEST("pass without sending a valid request"),
        SKIPPED("are disabled in Kafka");

        final String label;

        Row(String label) {
            this.label = label;
        }
    }

    List<Result> unexpected() {
        return cases.stream().filter(result -> !expectations.allows(result)).toList();
    }

    void print() {
        unexpected().forEach(this::printUnexpected);
        System.out.printf("%n| tests that | cases | methods with such a case |%n|---|--:|--:|%n");
        for (Row row : Row.values()) {
            printRow(row.label, select(row));
        }
        printRow("**all**", cases);
        List<Result> applicable = select(Row.PASSED, Row.RELAXED, Row.RULE, Row.UNEXPLAINED);
        printRow("**apply to pawl** (the first four rows)", applicable);
        if (!applicable.isEmpty()) {
            System.out.printf(Locale.ROOT, "%n%.1f %% of the cases that apply pass, and %.1f %% without relaxing.%n",
                100.0 * select(Row.PASSED, Row.RELAXED).size() / applicable.size(),
                100.0 * select(Row.PASSED).size() / applicable.size());
        }
    }

    private void printUnexpected(Result result) {
        Expectations.Entry entry = expectations.entry(result).orElse(null);
        System.out.printf("%n%s: %s, but ", result.name(), result.outcome());
        if (entry != null && entry.explains(result.outcome())) {
            System.out.println("not with a recorded message");
            entry.unrecorded(result).forEach(message -> System.out.printf("    %.400s%n", message.text()));
        } else {
            System.out.println(entry == null ? "not listed" : "listed as " + entry.kind());
            System.out.printf("    %.400s%n", result.detail());
        }
    }

    private static void printRow(String label, List<Result> results) {
        long methods = results.stream().map(Result::method).distinct().count();
        System.out.printf(Locale.ROOT, "| %s | %,d | %,d |%n", label, results.size(), methods);
    }

    private List<Result> select(Row... rows) {
        return cases.stream().filter(result -> List.of(rows).contains(rowOf(result))).toList();
    }

    private Row rowOf(Result result) {
        if (expectations.allows(result) && expectations.reason(result).orElse(null) == Expectations.Kind.RACE) {
            return Row.RULE;
        }
        if (!result.failed() && result.outcome() != Result.Outcome.RELAXED) {
            return Row.valueOf(result.outcome().name());
        }
        if (!expectations.allows(result)) {
            return Row.UNEXPLAINED;
        }
        return Row.valueOf(expectations.reason(result).orElseThrow().name());
    }
}
