import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.CompletableFuture;
import org.apache.kafka.clients.consumer.CommitFailedException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.errors.RebalanceInProgressException;
import org.apache.kafka.common.serialization.StringDeserializer;

/** Consumes in a group until stdin ends: Member ADDRESS TOPIC GROUP [KEY=VALUE...]. */
public class Member {
    public static void main(String[] args) {
        var config = new HashMap<String, Object>(Map.of(
            "bootstrap.servers", args[0], "group.id", args[2], "enable.auto.commit", false, "auto.offset.reset", "earliest"));
        for (int i = 3; i < args.length; i++) {
            String[] setting = args[i].split("=");
            config.put(setting[0], setting[1]);
        }
        var stdinEnded = CompletableFuture.runAsync(new Scanner(System.in)::hasNext);
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(args[1]));
            while (!stdinEnded.isDone()) {
                var records = consumer.poll(Duration.ofMillis(100));
                try {
                    consumer.commitSync(records.nextOffsets());
                    records.forEach(r -> System.out.println("got " + r.partition() + " " + r.offset()));
                } catch (CommitFailedException | RebalanceInProgressException e) {
                    // Read the records again in case this member keeps their partitions.
                    records.partitions().forEach(p -> consumer.seek(p, records.records(p).get(0).offset()));
                }
            }
        }
    }
}
