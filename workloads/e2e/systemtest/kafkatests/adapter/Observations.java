package adapter;

import java.nio.file.Path;
import java.util.Comparator;
import java.util.List;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.concurrent.CopyOnWriteArrayList;

/** What the adapter saw during one case. A worker runs one case at a time. */
public final class Observations {
    private static volatile Observations current = new Observations();

    /** Nodes that ended unasked, or did not shut down cleanly. */
    public final List<String> crashes = new CopyOnWriteArrayList<>();
    /** Other events that fail the case whatever the test concludes. */
    public final List<String> faults = new CopyOnWriteArrayList<>();
    /** What the adapter has relaxed. */
    public final List<String> relaxed = new CopyOnWriteArrayList<>();
    /** The settings and logs of the nodes that were started. */
    public final List<Path> files = new CopyOnWriteArrayList<>();
    /** Whether comparisons must not be relaxed. */
    public volatile boolean strict;

    private final Set<String> brokerMessages = ConcurrentHashMap.newKeySet();
    private volatile boolean sentRequest;

    public static Observations current() {
        return current;
    }

    public static void reset() {
        current = new Observations();
    }

    public void request(String clientId) {
        if (!Connection.CLIENT_ID.equals(clientId)) {
            sentRequest = true;
        }
    }

    /** Notes a string of a response. One of at least three words counts as a message. */
    public void received(String text) {
        if (text.indexOf(' ') != text.lastIndexOf(' ')) {
            brokerMessages.add(text);
        }
    }

    /** Returns the longest message from a broker that the text contains. */
    Optional<String> quotedMessage(String text) {
        return brokerMessages.stream().filter(text::contains).sorted().max(Comparator.comparingInt(String::length));
    }

    /** Whether the test itself has sent a request. */
    public boolean sentRequest() {
        return sentRequest;
    }
}
