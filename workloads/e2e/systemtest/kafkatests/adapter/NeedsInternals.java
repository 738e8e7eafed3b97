package adapter;

/** The test reached into Kafka's server. That fails the case even if the test catches this error. */
public final class NeedsInternals extends Error {
    private static final long serialVersionUID = 1;

    public NeedsInternals(String member) {
        super("needs internals: " + member);
        Observations.current().faults.add("needs internals: " + member);
    }
}
