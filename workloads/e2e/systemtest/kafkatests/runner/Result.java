package runner;

/** The result of one case. The cases of a method are numbered from 1. */
record Result(TestMethod method, int number, Outcome outcome, long millis, String detail) {
    enum Outcome {
        PASSED,
        /** Passed only because the adapter relaxed a comparison or its set-up. */
        RELAXED,
        FAILED,
        /** A node crashed or hung in its shutdown, which no listed reason excuses. */
        CRASHED,
        /** Disabled by Kafka's authors, or by an assumption of the test. */
        SKIPPED,
        /** Passed without sending a request, which shows nothing about the broker. */
        NO_REQUEST
    }

    static Result parse(String line) {
        String[] fields = line.split("\t", -1);
        return new Result(TestMethod.parse(fields[0]), Integer.parseInt(fields[1]), Outcome.valueOf(fields[2]),
            Long.parseLong(fields[3]), fields[4]);
    }

    String line() {
        return method + "\t" + number + "\t" + outcome + "\t" + millis + "\t" + detail.replaceAll("\\p{Cntrl}+", " ");
    }

    boolean failed() {
        return outcome == Outcome.FAILED || outcome == Outcome.CRASHED;
    }

    String name() {
        return method + "[" + number + "]";
    }
}
