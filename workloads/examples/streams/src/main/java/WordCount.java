import java.io.IOException;
import java.io.StringReader;
import java.util.List;
import java.util.Properties;
import org.apache.kafka.common.serialization.Serdes;
import org.apache.kafka.streams.KafkaStreams;
import org.apache.kafka.streams.StreamsBuilder;
import org.apache.kafka.streams.errors.StreamsUncaughtExceptionHandler.StreamThreadExceptionResponse;
import org.apache.kafka.streams.kstream.Materialized;

/** Writes "WORD COUNT" to the topic "counts" for every word in the topic "lines", exactly once. */
public class WordCount {
    public static void main(String[] args) throws IOException {
        if (args.length < 2) {
            System.err.println("usage: WordCount BROKERS STATE_DIR [SETTING=VALUE]...");
            System.exit(2);
        }
        var config = new Properties();
        config.put("bootstrap.servers", args[0]);
        config.put("state.dir", args[1]);
        config.put("application.id", "streams-word-count");
        config.put("processing.guarantee", "exactly_once_v2");
        config.put("default.key.serde", Serdes.StringSerde.class);
        config.put("default.value.serde", Serdes.StringSerde.class);
        // Emit every count, not only the last one of each commit.
        config.put("statestore.cache.max.bytes", 0);
        for (var setting : List.of(args).subList(2, args.length)) {
            config.load(new StringReader(setting));
        }
        // After a crash, the next instance waits this long for the partitions. A streams group sets it on the broker.
        if (!"streams".equals(config.get("group.protocol"))) {
            config.putIfAbsent("session.timeout.ms", 10_000);
        }

        var builder = new StreamsBuilder();
        builder.<String, String>stream("lines")
            .flatMapValues(line -> List.of(line.split(" ")))
            .groupBy((key, word) -> word)
            .count(Materialized.as("counts"))
            .toStream()
            .mapValues((word, count) -> word + " " + count)
            .to("counts");

        var streams = new KafkaStreams(builder.build(), config);
        streams.setUncaughtExceptionHandler(e -> StreamThreadExceptionResponse.REPLACE_THREAD);
        Runtime.getRuntime().addShutdownHook(new Thread(streams::close));
        streams.start();
    }
}
