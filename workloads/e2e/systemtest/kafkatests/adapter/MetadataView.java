package adapter;

import java.util.List;
import java.util.Optional;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.internals.Topic;
import org.apache.kafka.common.message.DescribeGroupsRequestData;
import org.apache.kafka.common.message.DescribeGroupsResponseData;
import org.apache.kafka.common.message.DescribeTransactionsRequestData;
import org.apache.kafka.common.message.DescribeTransactionsResponseData;
import org.apache.kafka.common.message.MetadataResponseData;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.DescribeGroupsRequest;
import org.apache.kafka.common.requests.DescribeTransactionsRequest;
import org.apache.kafka.common.requests.MetadataRequest;
import org.apache.kafka.metadata.LeaderAndIsr;
import org.apache.kafka.metadata.LeaderRecoveryState;

/** Stands in for a broker's metadata cache. Each call sends a Metadata request to that broker. */
record MetadataView(Node node) {
    MetadataResponseData fetch() {
        return (MetadataResponseData) node.send(MetadataRequest.Builder.allTopics());
    }

    Optional<MetadataResponseData.MetadataResponseTopic> topic(String name) {
        return Optional.ofNullable(fetch().topics().find(name));
    }

    Optional<MetadataResponseData.MetadataResponsePartition> partition(String topic, int index) {
        return topic(topic).flatMap(t -> t.partitions().stream().filter(p -> p.partitionIndex() == index).findAny());
    }

    boolean contains(Object topicOrPartition) {
        if (topicOrPartition instanceof TopicPartition id) {
            return partition(id.topic(), id.partition()).isPresent();
        }
        return topic((String) topicOrPartition).isPresent();
    }

    Optional<Integer> numPartitions(String topic) {
        return topic(topic).map(t -> t.partitions().size());
    }

    /** The protocol lacks the partition epoch, which is -1 here. */
    Optional<LeaderAndIsr> getLeaderAndIsr(String topic, int index) {
        return partition(topic, index).map(p ->
            new LeaderAndIsr(p.leaderId(), p.leaderEpoch(), p.isrNodes(), LeaderRecoveryState.RECOVERED, -1));
    }

    /** Only the id of the result is set, since the response has the addresses of the adapter's listener. */
    Optional<org.apache.kafka.common.Node> getPartitionLeaderEndpoint(String topic, int index, Object listener) {
        return partition(topic, index).map(p -> new org.apache.kafka.common.Node(p.leaderId(), "", -1));
    }

    /** Whether the broker responds for a group in each partition of the offsets topic that it leads. */
    boolean coordinatesItsGroups() {
        var request = new DescribeGroupsRequestData().setGroups(keysOfLedPartitions(Topic.GROUP_METADATA_TOPIC_NAME));
        var response = (DescribeGroupsResponseData) node.send(new DescribeGroupsRequest.Builder(request));
        return response.groups().stream().allMatch(group -> isLoaded(group.errorCode()));
    }

    /** Whether the broker responds for a transactional id in each partition of the transaction log that it leads. */
    boolean coordinatesItsTransactions() {
        var request = new DescribeTransactionsRequestData().setTransactionalIds(keysOfLedPartitions(Topic.TRANSACTION_STATE_TOPIC_NAME));
        var response = (DescribeTransactionsResponseData) node.send(new DescribeTransactionsRequest.Builder(request));
        return response.transactionStates().stream().allMatch(state -> isLoaded(state.errorCode()));
    }

    private List<String> keysOfLedPartitions(String topic) {
        return topic(topic).stream().flatMap(t -> t.partitions().stream())
            .filter(p -> p.leaderId() == node.id)
            .map(p -> Character.toString(p.partitionIndex())) // its hash is the index
            .toList();
    }

    private static boolean isLoaded(short errorCode) {
        return errorCode != Errors.NOT_COORDINATOR.code() && errorCode != Errors.COORDINATOR_LOAD_IN_PROGRESS.code();
    }

    boolean hasAliveBroker(int id) {
        return fetch().brokers().find(id) != null;
    }
}
