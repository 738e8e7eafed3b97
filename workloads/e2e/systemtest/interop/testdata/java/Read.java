import java.time.Duration;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;

/**
 * Prints partition 0 of a topic: Read ADDRESS TOPIC FROM LAST FETCH_BYTES. It reads past LAST,
 * until its position is the end offset, as Kafka Streams and Connect do when they restore state.
 */
public class Read {
    public static void main(String[] args) {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", args[0],
            "auto.offset.reset", "none",
            "max.partition.fetch.bytes", args[4],
            "fetch.max.bytes", args[4]);
        var partition = new TopicPartition(args[1], 0);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, Long.parseLong(args[2]));
            long end = consumer.endOffsets(List.of(partition)).get(partition);
            while (consumer.position(partition) < end) {
                for (var r : consumer.poll(Duration.ofMillis(100))) {
                    System.out.println(r.offset() + " " + r.timestamp() + " " + r.key() + " " + Objects.toString(r.value(), "NULL"));
                }
            }
        }
    }
}
