import java.time.Duration;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.admin.Admin;
import org.apache.kafka.clients.admin.NewTopic;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.config.ConfigResource;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Produces, consumes and administers: Basics ADDRESS PREFIX. See package interop for the output. */
public class Basics {
    private static final int RECORDS = 500;

    public static void main(String[] args) throws Exception {
        for (String codec : List.of("none", "gzip", "snappy", "lz4", "zstd")) {
            for (String acks : List.of("0", "1", "all")) {
                String topic = String.join("-", args[1], codec, acks);
                produce(Map.of("bootstrap.servers", args[0], "compression.type", codec, "acks", acks), topic);
                System.out.println("wrote " + topic + " " + RECORDS + " " + codec);
            }
            consume(args[0], new TopicPartition(args[1] + "-" + codec + "-all", 0));
            System.out.println("ok Java: produce and consume, " + codec);
        }
        administer(args[0], args[1] + "-admin");
        System.out.println("ok Java: admin: create, describe, configuration, cluster, delete");
    }

    private static String value(int i) {
        return "v-" + i + ".".repeat(100);
    }

    private static void produce(Map<String, Object> config, String topic) {
        try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
            for (int i = 0; i < RECORDS; i++) {
                producer.send(new ProducerRecord<>(topic, 0, "k-" + i, value(i)));
            }
        }
    }

    private static void consume(String address, TopicPartition partition) {
        Map<String, Object> config = Map.of("bootstrap.servers", address, "auto.offset.reset", "earliest");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.assign(List.of(partition));
            for (int i = 0; i < RECORDS; ) {
                for (var r : consumer.poll(Duration.ofSeconds(1))) {
                    expect(r.value(), value(i++));
                }
            }
            expect(consumer.endOffsets(List.of(partition)).get(partition), (long) RECORDS);
            expect(consumer.offsetsForTimes(Map.of(partition, 1L)).get(partition).offset(), 0L);
        }
    }

    private static void administer(String address, String topic) throws Exception {
        try (var admin = Admin.create(Map.<String, Object>of("bootstrap.servers", address))) {
            admin.createTopics(List.of(new NewTopic(topic, 2, (short) 1).configs(Map.of("retention.ms", "5000")))).all().get();
            expect(admin.describeTopics(List.of(topic)).allTopicNames().get().get(topic).partitions().size(), 2);
            var resource = new ConfigResource(ConfigResource.Type.TOPIC, topic);
            expect(admin.describeConfigs(List.of(resource)).all().get().get(resource).get("retention.ms").value(), "5000");
            expect(admin.describeCluster().nodes().get().size(), 1);
            admin.deleteTopics(List.of(topic)).all().get();
            expect(admin.listTopics().names().get().contains(topic), false);
        }
    }

    private static void expect(Object got, Object want) {
        if (!want.equals(got)) {
            throw new AssertionError("got " + got + ", want " + want);
        }
    }
}
