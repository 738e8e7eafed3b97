package adapter;

import java.io.File;
import java.util.List;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.message.ListOffsetsRequestData;
import org.apache.kafka.common.message.ListOffsetsResponseData;
import org.apache.kafka.common.protocol.ApiKeys;
import org.apache.kafka.common.protocol.Errors;
import org.apache.kafka.common.requests.ListOffsetsRequest;

/** Stands in for one replica's log, with the ListOffsets requests that followers serve too. */
record LogView(Node node, TopicPartition id, String parentDir) {
    File dir() {
        return new File(parentDir, id.toString());
    }

    long logStartOffset() {
        return offset(ListOffsetsRequest.EARLIEST_TIMESTAMP);
    }

    long logEndOffset() {
        return offset(ListOffsetsRequest.LATEST_TIMESTAMP);
    }

    private long offset(long timestamp) {
        var topic = new ListOffsetsRequestData.ListOffsetsTopic().setName(id.topic());
        topic.partitions().add(new ListOffsetsRequestData.ListOffsetsPartition()
            .setPartitionIndex(id.partition())
            .setTimestamp(timestamp));
        var request = ListOffsetsRequest.Builder
            .forReplica(ApiKeys.LIST_OFFSETS.latestVersion(false), ListOffsetsRequest.DEBUGGING_REPLICA_ID)
            .setTargetTimes(List.of(topic));
        var result = ((ListOffsetsResponseData) node.send(request)).topics().get(0).partitions().get(0);
        Errors.forCode(result.errorCode()).maybeThrow();
        return result.offset();
    }
}
