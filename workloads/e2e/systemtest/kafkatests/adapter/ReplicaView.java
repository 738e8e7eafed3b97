package adapter;

import java.io.File;
import java.util.List;
import java.util.Optional;
import kafka.cluster.Partition;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.DescribeLogDirsRequestData;
import org.apache.kafka.common.message.DescribeLogDirsResponseData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.requests.DescribeLogDirsRequest;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.storage.internals.log.UnifiedLog;
import scala.Option;

/** Stands in for a broker's replica manager and log manager, as far as Metadata and DescribeLogDirs show them. */
record ReplicaView(Node node) {
    KRaftMetadataCache metadataCache() {
        return new Server(node).metadataCache();
    }

    LogManager logManager() {
        return new Server(node).logManager();
    }

    Option<Partition> onlinePartition(TopicPartition id) {
        return Option.apply(new MetadataView(node).partition(id.topic(), id.partition())
            .filter(state -> node.isRunning() && state.replicaNodes().contains(node.id))
            .map(state -> Stub.of(Partition.class, new Replica(node, id, state)))
            .orElse(null));
    }

    List<File> liveLogDirs() {
        return directories().stream().filter(dir -> dir.errorCode() == 0).map(dir -> new File(dir.logDir())).toList();
    }

    Optional<UnifiedLog> getLog(TopicPartition id) {
        return getLog(id, false);
    }

    Optional<UnifiedLog> getLog(TopicPartition id, boolean isFuture) {
        for (var directory : directories()) {
            boolean found = directory.topics().stream()
                .filter(topic -> topic.name().equals(id.topic()))
                .flatMap(topic -> topic.partitions().stream())
                .anyMatch(log -> log.partitionIndex() == id.partition() && log.isFutureKey() == isFuture);
            if (found) {
                return Optional.of(Stub.of(UnifiedLog.class, new LogView(node, id, directory.logDir())));
            }
        }
        return Optional.empty();
    }

    Option<UnifiedLog> localLog(TopicPartition id) {
        return Option.apply(getLog(id).orElse(null));
    }

    UnifiedLog localLogOrException(TopicPartition id) {
        return getLog(id).orElseThrow();
    }

    private List<DescribeLogDirsResponseData.DescribeLogDirsResult> directories() {
        if (!node.isRunning()) {
            throw new NeedsInternals("the logs of a stopped broker");
        }
        var request = new DescribeLogDirsRequest.Builder(new DescribeLogDirsRequestData().setTopics(null));
        return ((DescribeLogDirsResponseData) node.send(request)).results();
    }

    record Replica(Node node, TopicPartition id, MetadataResponseData.MetadataResponsePartition state) {
        boolean isLeader() {
            return state.leaderId() == node.id;
        }

        int getLeaderEpoch() {
            return state.leaderEpoch();
        }

        Option<Integer> leaderReplicaIdOpt() {
            return Option.apply(state.leaderId());
        }

        Option<UnifiedLog> leaderLogIfLocal() {
            return isLeader() ? new ReplicaView(node).localLog(id) : Option.empty();
        }
    }
}
