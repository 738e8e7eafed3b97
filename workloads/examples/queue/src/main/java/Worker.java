import java.math.BigInteger;
import java.time.Duration;
import java.util.List;
import java.util.Properties;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.consumer.AcknowledgeType;
import org.apache.kafka.clients.consumer.KafkaShareConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/** Writes "N SQUARE" to the topic "results" for every number in the topic "jobs", at least once. */
public class Worker {
    public static void main(String[] args) throws InterruptedException {
        if (args.length != 1) {
            System.err.println("usage: Worker BROKERS");
            System.exit(2);
        }
        var producerConfig = new Properties();
        producerConfig.put("bootstrap.servers", args[0]);
        var consumerConfig = new Properties();
        consumerConfig.put("bootstrap.servers", args[0]);
        consumerConfig.put("group.id", "workers");
        consumerConfig.put("share.acknowledgement.mode", "explicit");
        // Hold no more jobs than one worker finishes before their locks expire.
        consumerConfig.put("share.acquire.mode", "record_limit");
        consumerConfig.put("max.poll.records", 10);

        try (var producer = new KafkaProducer<>(producerConfig, new StringSerializer(), new StringSerializer());
             var consumer = new KafkaShareConsumer<>(consumerConfig, new StringDeserializer(), new StringDeserializer())) {
            consumer.subscribe(List.of("jobs"));
            while (true) {
                // Each poll also sends the acknowledgements of the previous one.
                for (var job : consumer.poll(Duration.ofSeconds(1))) {
                    consumer.acknowledge(job, process(job.value(), producer));
                }
            }
        }
    }

    private static AcknowledgeType process(String job, KafkaProducer<String, String> producer) throws InterruptedException {
        try {
            var square = new BigInteger(String.valueOf(job)).pow(2);
            producer.send(new ProducerRecord<>("results", job + " " + square)).get();
            return AcknowledgeType.ACCEPT;
        } catch (NumberFormatException e) {
            return AcknowledgeType.REJECT; // no attempt can succeed, so the job becomes a dead letter
        } catch (ExecutionException e) {
            return AcknowledgeType.RELEASE; // any worker may try again
        }
    }
}
