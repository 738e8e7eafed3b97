import java.time.Duration;
import java.time.LocalTime;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.locks.LockSupport;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.consumer.ConsumerConfig;
import org.apache.kafka.clients.consumer.ConsumerRecords;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerConfig;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.KafkaException;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.serialization.ByteArraySerializer;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** The Java program of clientCommands in clients_test.go. */
public class Clients {
    static final int PARTITIONS = 3;
    static final Duration PACE = Duration.ofSeconds(1);
    static final int ADMIN_TIMEOUT_MS = 5000;
    static final byte[] VALUE = new byte[2000];
    static final Map<String, Object> common = new HashMap<>();

    public static void main(String[] args) {
        Thread.setDefaultUncaughtExceptionHandler((thread, error) -> {
            error.printStackTrace();
            System.exit(1);
        });
        common.put("bootstrap.servers", args[0]);
        for (var setting : List.of(args).subList(4, args.length)) {
            var pair = setting.split("=", 2);
            if (!ProducerConfig.configNames().contains(pair[0]) && !ConsumerConfig.configNames().contains(pair[0])) {
                throw new IllegalArgumentException("unknown setting " + pair[0]);
            }
            common.put(pair[0], pair[1]);
        }
        new Thread(Clients::produce).start();
        new Thread(() -> consume(args[1])).start();
        new Thread(() -> inspect(args[1])).start();
        relay(args[2], args[3]);
    }

    static void produce() {
        var producer = newProducer(Map.of());
        while (true) {
            for (int partition = 0; partition < PARTITIONS; partition++) {
                var record = new ProducerRecord<>("java", partition, UUID.randomUUID().toString(), VALUE);
                printStep("sent", partition, record.key());
                producer.send(record, (metadata, error) -> {
                    if (error != null) {
                        log("producer", error);
                    }
                    printStep(error == null ? "acked" : "failed", record.partition(), record.key());
                });
            }
            LockSupport.parkNanos(PACE.toNanos());
        }
    }

    static void consume(String group) {
        var consumer = newConsumer(Map.of("group.id", group));
        while (true) {
            try {
                var records = poll(consumer);
                printSteps("consumed", records);
                consumer.commitSync();
                printSteps("committed", records);
            } catch (KafkaException error) {
                log("consumer", error);
            }
        }
    }

    static void inspect(String group) {
        var config = new HashMap<>(common);
        config.putAll(Map.of("request.timeout.ms", ADMIN_TIMEOUT_MS, "default.api.timeout.ms", ADMIN_TIMEOUT_MS));
        while (true) {
            try (var admin = Admin.create(config)) {
                admin.describeCluster().nodes().get();
                var topic = admin.describeTopics(List.of("input")).allTopicNames().get().get("input");
                admin.listGroups().all().get();
                admin.describeConsumerGroups(List.of(group)).all().get();
                topic.partitions().forEach(partition -> printStep("inspected", partition.partition(), group));
            } catch (ExecutionException | InterruptedException | KafkaException error) {
                log("admin", error);
            }
            LockSupport.parkNanos(2 * PACE.toNanos());
        }
    }

    /** After any error, a new producer ends the open transaction, and the consumer returns to its committed offsets. */
    static void relay(String group, String transactionalId) {
        var consumer = newConsumer(
            Map.of("group.id", group, "enable.auto.commit", false, "isolation.level", "read_committed"));
        while (true) {
            var producer = newProducer(Map.of("transactional.id", transactionalId));
            try {
                producer.initTransactions();
                for (var partition : consumer.assignment()) {
                    var committed = consumer.committed(Set.of(partition)).get(partition);
                    consumer.seek(partition, committed == null ? 0 : committed.offset());
                }
                while (true) {
                    var records = poll(consumer);
                    producer.beginTransaction();
                    for (var r : records) {
                        producer.send(new ProducerRecord<>("java-copy", r.partition(), r.key(), r.value()));
                    }
                    producer.sendOffsetsToTransaction(records.nextOffsets(), consumer.groupMetadata());
                    producer.commitTransaction();
                    printSteps("relayed", records);
                }
            } catch (KafkaException error) {
                log("relay", error);
                producer.close(Duration.ZERO);
            }
        }
    }

    static ConsumerRecords<String, byte[]> poll(KafkaConsumer<String, byte[]> consumer) {
        LockSupport.parkNanos(PACE.toNanos());
        while (true) {
            var records = consumer.poll(PACE);
            if (!records.isEmpty()) {
                return records;
            }
        }
    }

    static KafkaProducer<String, byte[]> newProducer(Map<String, Object> settings) {
        var config = new HashMap<>(common);
        config.putAll(settings);
        return new KafkaProducer<>(config, new StringSerializer(), new ByteArraySerializer());
    }

    static KafkaConsumer<String, byte[]> newConsumer(Map<String, Object> settings) {
        var config = new HashMap<>(common);
        config.putAll(settings);
        config.put("auto.offset.reset", "earliest");
        var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new ByteArrayDeserializer());
        consumer.subscribe(List.of("input"));
        return consumer;
    }

    static void printSteps(String step, ConsumerRecords<String, byte[]> records) {
        records.forEach(record -> printStep(step, record.partition(), record.key()));
    }

    static void printStep(String step, int partition, String key) {
        System.out.println(step + " " + partition + " " + key);
    }

    static void log(String part, Exception error) {
        System.err.println(LocalTime.now() + " " + part + ": " + error);
    }
}
