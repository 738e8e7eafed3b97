import java.time.Duration;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Scanner;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.consumer.OffsetAndMetadata;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** A driver, as package interop defines it: Driver ADDRESSES TOPIC. */
public class Driver {
    private final String brokers;
    private final TopicPartition first;
    private KafkaProducer<String, String> producer;

    private Driver(String brokers, String topic) {
        this.brokers = brokers;
        this.first = new TopicPartition(topic, 0);
    }

    public static void main(String[] args) throws InterruptedException {
        var driver = new Driver(args[0], args[1]);
        for (var in = new Scanner(System.in); in.hasNextLine(); ) {
            try {
                System.out.println("ok " + driver.execute(in.nextLine().split(" ")));
            } catch (KafkaException | ExecutionException e) {
                System.out.println("error " + e);
            }
        }
    }

    private String execute(String[] words) throws InterruptedException, ExecutionException {
        switch (words[0]) {
            case "init" -> init(words.length > 1 ? words[1] : null);
            case "begin" -> producer.beginTransaction();
            case "commit" -> producer.commitTransaction();
            case "abort" -> producer.abortTransaction();
            case "send" -> {
                for (int partition = 0; partition < 2; partition++) {
                    producer.send(new ProducerRecord<>(first.topic(), partition, null, words[1])).get();
                }
            }
            case "offset" -> {
                try (var consumer = consumer()) {
                    var offset = new OffsetAndMetadata(Long.parseLong(words[1]));
                    producer.sendOffsetsToTransaction(Map.of(first, offset), consumer.groupMetadata());
                }
            }
            case "read" -> {
                return read(words[1]);
            }
            default -> throw new IllegalArgumentException("unknown command " + words[0]);
        }
        return "";
    }

    private void init(String transactionalId) {
        var config = new HashMap<String, Object>(Map.of("bootstrap.servers", brokers));
        if (transactionalId != null) {
            config.putAll(Map.of("transactional.id", transactionalId, "transaction.timeout.ms", 600_000));
        }
        producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        if (transactionalId != null) {
            producer.initTransactions();
        }
    }

    private KafkaConsumer<String, String> consumer() {
        Map<String, Object> config = Map.of(
            "bootstrap.servers", brokers, "group.id", first.topic(), "enable.auto.commit", false, "isolation.level", "read_committed");
        return new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer());
    }

    private String read(String last) {
        var values = new ArrayList<String>();
        try (var consumer = consumer()) {
            consumer.assign(List.of(first));
            consumer.seek(first, 0);
            while (!values.contains(last)) {
                consumer.poll(Duration.ofSeconds(1)).forEach(r -> values.add(r.value()));
            }
        }
        return String.join(" ", values);
    }
}
