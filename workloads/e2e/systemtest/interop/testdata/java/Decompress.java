import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.nio.ByteBuffer;
import java.time.Duration;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import java.util.zip.CRC32;
import org.apache.kafka.clients.consumer.KafkaConsumer;
import org.apache.kafka.common.TopicPartition;
import org.apache.kafka.common.record.internal.MemoryRecords;
import org.apache.kafka.common.serialization.ByteArrayDeserializer;
import org.apache.kafka.common.utils.internals.BufferSupplier;

/**
 * For each input line, prints the CRC-32 of the record values that it names, or "unreadable".
 * A line is "ADDRESS TOPIC", whose first batch a consumer polls, or a batch in hexadecimal,
 * which is decoded as the consumer decodes it.
 */
public class Decompress {
    public static void main(String[] args) throws Exception {
        var input = new BufferedReader(new InputStreamReader(System.in));
        for (String line; (line = input.readLine()) != null; ) {
            String[] words = line.split(" ");
            var crc = new CRC32();
            try {
                if (words.length == 2) {
                    consume(words[0], new TopicPartition(words[1], 0), crc);
                } else {
                    decode(HexFormat.of().parseHex(line), crc);
                }
                System.out.println(crc.getValue());
            } catch (RuntimeException | StackOverflowError e) {
                System.out.println("unreadable");
            }
        }
    }

    static void consume(String address, TopicPartition partition, CRC32 crc) {
        Map<String, Object> config = Map.of("bootstrap.servers", address, "max.poll.records", 100_000, "fetch.max.wait.ms", 10, "enable.metrics.push", false);
        try (var consumer = new KafkaConsumer<>(config, new ByteArrayDeserializer(), new ByteArrayDeserializer())) {
            consumer.assign(List.of(partition));
            consumer.seek(partition, 0);
            while (consumer.position(partition) == 0) {
                consumer.poll(Duration.ofSeconds(1)).forEach(record -> crc.update(record.value()));
            }
            consumer.poll(Duration.ZERO); // throws an error that followed the last record
        }
    }

    static void decode(byte[] batch, CRC32 crc) {
        try (var records = MemoryRecords.readableRecords(ByteBuffer.wrap(batch)).firstBatch().streamingIterator(BufferSupplier.NO_CACHING)) {
            records.forEachRemaining(record -> {
                if (record.hasValue()) {
                    crc.update(record.value());
                }
            });
        }
    }
}
