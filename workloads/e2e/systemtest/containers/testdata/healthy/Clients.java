import java.time.Duration;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.clients.consumer.*;
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.serialization.*;

/** Runs a client for each argument. healthy_clients_test.go describes the arguments and the output. */
public record Clients(String name, String role, String topic, long workMillis, Properties config) {
    static final Duration POLL = Duration.ofSeconds(1);
    static final ByteArrayDeserializer BYTES = new ByteArrayDeserializer();

    public static void main(String[] args) {
        for (String arg : args) {
            var fields = List.of(arg.split("\n"));
            var config = new Properties();
            for (String setting : fields.subList(4, fields.size())) {
                String[] pair = setting.split("=", 2);
                config.put(pair[0], pair[1]);
            }
            new Thread(new Clients(fields.get(0), fields.get(1), fields.get(2), Long.parseLong(fields.get(3)), config)::run).start();
        }
    }

    void run() {
        try {
            switch (role) {
                case "produce" -> produce();
                case "share" -> share();
                default -> consume();
            }
        } catch (Throwable e) {
            System.out.println(name + " failed: " + e);
        }
    }

    void produce() throws Exception {
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        for (int i = 0; ; i++) {
            producer.send(new ProducerRecord<>(topic, name + "-" + i, "")).get();
            System.out.println(name + " 0 " + i);
            Thread.sleep(workMillis);
        }
    }

    void share() throws Exception {
        var consumer = new KafkaShareConsumer<>(config, BYTES, BYTES);
        consumer.subscribe(List.of(topic));
        while (true) {
            process(consumer.poll(POLL));
        }
    }

    void consume() throws Exception {
        var consumer = new KafkaConsumer<>(config, BYTES, BYTES);
        if (role.equals("assign")) {
            consumer.assign(consumer.partitionsFor(topic).stream().map(p -> new TopicPartition(topic, p.partition())).toList());
        } else {
            consumer.subscribe(List.of(topic));
        }
        while (true) {
            var records = consumer.poll(POLL);
            process(records);
            if (role.equals("commit") && !records.isEmpty()) {
                consumer.commitSync(records.nextOffsets());
            }
        }
    }

    void process(ConsumerRecords<?, ?> records) throws InterruptedException {
        records.forEach(r -> System.out.println(name + " " + r.partition() + " " + r.offset()));
        if (!records.isEmpty()) {
            Thread.sleep(workMillis);
        }
    }
}
