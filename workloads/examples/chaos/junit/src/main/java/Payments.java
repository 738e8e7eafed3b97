import java.util.Map;
import java.util.concurrent.ExecutionException;
import org.apache.kafka.clients.producer.KafkaProducer;
import org.apache.kafka.clients.producer.ProducerRecord;
import org.apache.kafka.common.serialization.StringSerializer;

/**
 * Publishes each payment once. With -Dbuggy it sets acks=1, which silently turns off idempotence, so a retry repeats
 * the payment.
 */
final class Payments implements AutoCloseable {
  private final KafkaProducer<String, String> producer;

  Payments(String brokers) {
    Map<String, Object> config = Map.of("bootstrap.servers", brokers, "acks", Boolean.getBoolean("buggy") ? "1" : "all");
    producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer());
  }

  /** Returns the payment's offset. */
  long publish(String payment) throws ExecutionException, InterruptedException {
    return producer.send(new ProducerRecord<>("payments", payment)).get().offset();
  }

  @Override
  public void close() {
    producer.close();
  }
}
