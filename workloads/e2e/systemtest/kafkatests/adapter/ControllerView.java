package adapter;

import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.OptionalInt;
import java.util.concurrent.CompletableFuture;
import java.util.stream.Collectors;
import org.apache.kafka.common.Uuid;
import org.apache.kafka.common.internals.Topic;
import org.apache.kafka.common.message.DescribeQuorumResponseData;
import org.apache.kafka.common.requests.DescribeQuorumRequest;
import org.apache.kafka.controller.ResultOrError;
import org.apache.kafka.raft.KafkaRaftClient;
import org.apache.kafka.raft.LeaderAndEpoch;
import org.apache.kafka.test.TestUtils;

/** Stands in for a controller and its Raft client, with DescribeQuorum and Metadata requests. */
record ControllerView(Node node) {
    DescribeQuorumResponseData.PartitionData quorum() {
        var request = DescribeQuorumRequest.singletonRequest(Topic.CLUSTER_METADATA_TOPIC_PARTITION);
        var response = (DescribeQuorumResponseData) node.send(new DescribeQuorumRequest.Builder(request));
        return response.topics().get(0).partitions().get(0);
    }

    KafkaRaftClient<?> client() {
        return Stub.of(KafkaRaftClient.class, this);
    }

    LeaderAndEpoch leaderAndEpoch() {
        var quorum = quorum();
        OptionalInt leader = quorum.leaderId() < 0 ? OptionalInt.empty() : OptionalInt.of(quorum.leaderId());
        return new LeaderAndEpoch(leader, quorum.leaderEpoch());
    }

    boolean isActive() {
        return node.isRunning() && quorum().leaderId() == node.id;
    }

    CompletableFuture<Void> waitForReadyBrokers(int count) throws InterruptedException {
        TestUtils.waitForCondition(() -> new MetadataView(node).fetch().brokers().size() >= count, "too few brokers");
        return CompletableFuture.completedFuture(null);
    }

    CompletableFuture<Map<String, Uuid>> findAllTopicIds(Object context) {
        Map<String, Uuid> ids = new HashMap<>();
        new MetadataView(node).fetch().topics().forEach(topic -> ids.put(topic.name(), topic.topicId()));
        return CompletableFuture.completedFuture(ids);
    }

    CompletableFuture<Map<String, ResultOrError<Uuid>>> findTopicIds(Object context, Collection<String> names) {
        return findAllTopicIds(context).thenApply(ids -> names.stream()
            .filter(ids::containsKey)
            .collect(Collectors.toMap(name -> name, name -> ResultOrError.of(ids.get(name)))));
    }
}
