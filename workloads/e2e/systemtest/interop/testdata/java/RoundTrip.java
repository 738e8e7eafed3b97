import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.Scanner;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Runs a round trip for each input line, NAME PROPERTIES_FILE. If NAME ends with "reauthenticate",
 * the producer keeps writing until it has re-authenticated (KIP-368).
 */
public class RoundTrip {
    public static void main(String[] args) {
        for (var in = new Scanner(System.in); in.hasNextLine(); ) {
            var words = in.nextLine().split(" ", 2);
            try (var file = Files.newInputStream(Path.of(words[1]))) {
                var config = new Properties();
                config.load(file);
                write(words[0], config);
                read(words[0], config);
                System.out.println("ok");
            } catch (Exception e) {
                var line = "error";
                for (Throwable cause = e; cause != null; cause = cause.getCause()) {
                    line += " " + cause;
                }
                System.out.println(line.replace('\n', ' '));
            }
        }
    }

    static void write(String name, Properties config) throws Exception {
        config.put("transactional.id", name);
        var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
        try {
            producer.initTransactions();
            producer.beginTransaction();
            do {
                producer.send(new ProducerRecord<>(name, name)).get();
            } while (name.endsWith("reauthenticate") && !reauthenticated(producer));
            producer.commitTransaction();
        } finally {
            producer.close(Duration.ZERO);
        }
    }

    static boolean reauthenticated(KafkaProducer<?, ?> producer) {
        return producer.metrics().values().stream()
            .anyMatch(m -> m.metricName().name().equals("successful-reauthentication-total") && (double) m.metricValue() > 0);
    }

    static void read(String name, Properties config) {
        config.put("group.id", name);
        config.put("auto.offset.reset", "earliest");
        config.put("isolation.level", "read_committed");
        config.put("fetch.max.wait.ms", "100");
        try (var consumer = new KafkaConsumer<>(config, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of(name));
            var value = consumer.poll(Duration.ofMinutes(1)).iterator().next().value();
            if (!value.equals(name)) {
                throw new IllegalStateException("read " + value + ", want " + name);
            }
            consumer.commitSync();
        }
    }
}
