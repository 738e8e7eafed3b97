package adapter;

import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Predicate;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import kafka.server.SharedServer;
import org.apache.kafka.common.utils.Utils;
import org.apache.kafka.raft.DynamicVoters;
import org.apache.kafka.test.TestUtils;

/** The nodes that share a cluster id. */
public final class Cluster {
    private static final Map<String, Cluster> BY_ID = new ConcurrentHashMap<>();

    /** Settings for every node, such as those that replace the arguments of kafka-storage format. */
    final Map<String, String> commonSettings = new ConcurrentHashMap<>();
    private final Map<SharedServer, Node> nodes = new ConcurrentHashMap<>();
    private final Set<Path> usedDirectories = ConcurrentHashMap.newKeySet();

    private Cluster(String id) {
        commonSettings.put("cluster.id", id);
    }

    public static Cluster of(String id) {
        return BY_ID.computeIfAbsent(id, Cluster::new);
    }

    public void format(List<String> scramUsers, Optional<DynamicVoters> initialVoters) {
        if (!scramUsers.isEmpty()) {
            commonSettings.put("pawl.bootstrap.scram.users", String.join(";", scramUsers));
        }
        initialVoters.ifPresent(set -> commonSettings.put("controller.quorum.voters", set.voters().values().stream()
            .map(voter -> voter.nodeId() + "@localhost:" + voter.port())
            .collect(Collectors.joining(","))));
    }

    /** Uses a directory in place of the test's storage plugin. Pawl's controllers need it too, so they restart. */
    synchronized void enableTiering() throws IOException, InterruptedException {
        if (commonSettings.containsKey("pawl.remote.url")) {
            return;
        }
        commonSettings.put("remote.log.storage.system.enable", "true");
        commonSettings.put("pawl.remote.url", "file://" + Files.createTempDirectory("objects"));
        for (Node node : nodes.values()) {
            if (node.isRunning()) {
                node.stop(Node.STOP_TIMEOUT);
                node.start();
            }
        }
    }

    /** Removes what Kafka's formatter has written, since pawl formats its own directories. */
    void emptyOnFirstUse(Path directory) throws IOException {
        if (usedDirectories.add(directory)) {
            Utils.delete(directory.toFile());
        }
    }

    /** A combined node's broker and controller have the same SharedServer, and so are one process. */
    Node node(SharedServer shared) {
        return nodes.computeIfAbsent(shared, key -> new Node(this, shared));
    }

    List<Node> runningBrokers() {
        return nodes.values().stream().filter(node -> node.isRunning() && node.hasRole("broker")).toList();
    }

    /** Waits until every running broker has the metadata that is committed now. */
    public void awaitMetadata() throws InterruptedException {
        for (Node broker : runningBrokers()) {
            var view = new ControllerView(broker);
            long committed = view.quorum().highWatermark();
            TestUtils.waitForCondition(() -> {
                var quorum = view.quorum();
                return Stream.concat(quorum.currentVoters().stream(), quorum.observers().stream())
                    .anyMatch(member -> member.replicaId() == broker.id && member.logEndOffset() >= committed);
            }, "broker " + broker.id + " lags behind the metadata log");
        }
    }

    /** Waits until the leaders of a new offsets topic have loaded it. Some tests send their next request only once. */
    public static void awaitGroupCoordinators() throws InterruptedException {
        awaitOnBrokers(MetadataView::coordinatesItsGroups, "has not loaded its groups");
    }

    /** Waits until the leaders of a new transaction log have loaded it. */
    public static void awaitTransactionCoordinators() throws InterruptedException {
        awaitOnBrokers(MetadataView::coordinatesItsTransactions, "has not loaded its transactions");
    }

    private static void awaitOnBrokers(Predicate<MetadataView> condition, String failure) throws InterruptedException {
        for (Cluster cluster : BY_ID.values()) {
            for (Node broker : cluster.runningBrokers()) {
                TestUtils.waitForCondition(() -> condition.test(new MetadataView(broker)), "broker " + broker.id + " " + failure);
            }
        }
    }

    /** Ends a cluster that its test no longer needs, without the time that handing over leadership takes. */
    public void kill() throws IOException {
        for (Node node : nodes.values()) {
            node.kill();
        }
    }

    public static void killAll() throws IOException {
        for (Cluster cluster : BY_ID.values()) {
            cluster.kill();
        }
    }

    /** Reports the nodes that have ended unasked in clusters that outlive a case. */
    public static void reportExits() {
        BY_ID.values().forEach(cluster -> cluster.nodes.values().forEach(Node::reportExit));
    }

    public static void forgetAll() throws IOException {
        killAll();
        BY_ID.clear();
    }
}
