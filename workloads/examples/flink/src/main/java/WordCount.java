import java.io.IOException;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.Comparator;
import java.util.Map;
import java.util.Optional;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.serialization.SimpleStringSchema;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.api.java.tuple.Tuple2;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.connector.base.DeliveryGuarantee;
import org.apache.flink.connector.kafka.sink.KafkaRecordSerializationSchema;
import org.apache.flink.connector.kafka.sink.KafkaSink;
import org.apache.flink.connector.kafka.source.KafkaSource;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;

/**
 * Writes "WORD COUNT" to the topic "counts" for every word in the topic "lines", exactly once.
 * After a restart the sink commits the transactions of the latest checkpoint and aborts later ones.
 */
public class WordCount {
    public static void main(String[] args) throws Exception {
        if (args.length != 2) {
            System.err.println("usage: WordCount BROKERS STATE_DIR");
            System.exit(2);
        }
        Path checkpoints = Files.createDirectories(Path.of(args[1]));
        var config = Configuration.fromMap(Map.of(
            "execution.checkpointing.interval", "1s",
            "execution.checkpointing.dir", checkpoints.toUri().toString(),
            "execution.checkpointing.externalized-checkpoint-retention", "RETAIN_ON_CANCELLATION",
            "jobmanager.bind-host", "127.0.0.1",
            "rest.bind-address", "127.0.0.1"));
        latest(checkpoints).ifPresent(path -> config.setString("execution.state-recovery.path", path.toUri().toString()));

        var source = KafkaSource.<String>builder()
            .setBootstrapServers(args[0])
            .setTopics("lines")
            .setProperty("isolation.level", "read_committed")
            .setValueOnlyDeserializer(new SimpleStringSchema())
            .build();
        var sink = KafkaSink.<String>builder()
            .setBootstrapServers(args[0])
            .setDeliveryGuarantee(DeliveryGuarantee.EXACTLY_ONCE)
            .setTransactionalIdPrefix("flink-word-count")
            // Flink's default of one hour exceeds the broker's transaction.max.timeout.ms.
            .setProperty("transaction.timeout.ms", "900000")
            .setRecordSerializer(KafkaRecordSerializationSchema.builder()
                .setTopic("counts")
                .setValueSerializationSchema(new SimpleStringSchema())
                .build())
            .build();

        var env = StreamExecutionEnvironment.createLocalEnvironment(2, config);
        env.fromSource(source, WatermarkStrategy.noWatermarks(), "lines")
            .flatMap(WordCount::split, Types.<Tuple2<String, Long>>TUPLE(Types.STRING, Types.LONG))
            .keyBy(count -> count.f0)
            .sum(1)
            .map(count -> count.f0 + " " + count.f1)
            .sinkTo(sink);
        env.execute("word count");
    }

    private static void split(String line, Collector<Tuple2<String, Long>> out) {
        for (String word : line.split(" ")) {
            out.collect(Tuple2.of(word, 1L));
        }
    }

    /** Finds the latest complete checkpoint, JOB/chk-N, as a Flink cluster with high availability would. */
    private static Optional<Path> latest(Path checkpoints) throws IOException {
        try (var files = Files.walk(checkpoints)) {
            return files.filter(file -> file.endsWith("_metadata"))
                .map(Path::getParent)
                .max(Comparator.comparingLong(dir -> Long.parseLong(dir.getFileName().toString().replace("chk-", ""))));
        }
    }
}
