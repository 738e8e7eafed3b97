import java.time.Duration;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringDeserializer;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Writes exactly one invoice for each order. With --buggy it relies on an idempotent producer instead of
 * transactions, so a fault between producing and committing repeats invoices.
 *
 * <p>Any exception ends the process. Its successor aborts the open transaction and resumes from the committed offsets.
 */
public final class Processor {
  public static void main(String[] args) {
    boolean transactional = !List.of(args).contains("--buggy");
    String brokers = System.getenv("KAFKA_BOOTSTRAP_SERVERS");
    Map<String, Object> producerConfig = new HashMap<>(Map.of("bootstrap.servers", brokers));
    if (transactional) {
      producerConfig.put("transactional.id", "processor-" + System.getenv("CHAOS_INSTANCE"));
    }
    Map<String, Object> consumerConfig = Map.of(
        "bootstrap.servers", brokers,
        "group.id", "processors",
        "auto.offset.reset", "earliest",
        "enable.auto.commit", false,
        "heartbeat.interval.ms", 500,
        "isolation.level", "read_committed");
    var producer = new KafkaProducer<>(producerConfig, new StringSerializer(), new StringSerializer());
    var consumer = new KafkaConsumer<>(consumerConfig, new StringDeserializer(), new StringDeserializer());
    if (transactional) {
      producer.initTransactions();
    }
    consumer.subscribe(List.of("orders"));
    while (true) {
      var orders = consumer.poll(Duration.ofSeconds(1));
      if (orders.isEmpty()) {
        continue;
      }
      if (transactional) {
        producer.beginTransaction();
      }
      for (var order : orders) {
        String invoice = "{\"order\":" + order.value() + "}";
        producer.send(new ProducerRecord<>("invoices", null, order.key(), invoice, order.headers()));
      }
      if (transactional) {
        producer.sendOffsetsToTransaction(orders.nextOffsets(), consumer.groupMetadata());
        producer.commitTransaction();
      } else {
        producer.flush();
        consumer.commitSync(orders.nextOffsets());
      }
    }
  }
}
