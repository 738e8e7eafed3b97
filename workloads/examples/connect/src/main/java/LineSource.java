import static java.nio.charset.StandardCharsets.UTF_8;

import java.io.FileInputStream;
import java.io.IOException;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import org.apache.kafka.common.config.ConfigDef;
import org.apache.kafka.connect.data.Schema;
import org.apache.kafka.connect.errors.ConnectException;
import org.apache.kafka.connect.source.ExactlyOnceSupport;
import org.apache.kafka.connect.source.SourceConnector;
import org.apache.kafka.connect.source.SourceRecord;
import org.apache.kafka.connect.source.SourceTask;

/**
 * Copies the lines of a growing file to a topic, exactly once. Each record carries the file
 * position after its line, which Connect commits in the record's transaction.
 */
public class LineSource extends SourceConnector {
    private Map<String, String> config;

    @Override public String version() { return "1"; }
    @Override public void start(Map<String, String> config) { this.config = config; }
    @Override public void stop() {}
    @Override public Class<LineTask> taskClass() { return LineTask.class; }
    @Override public List<Map<String, String>> taskConfigs(int maxTasks) { return List.of(config); }
    @Override public ExactlyOnceSupport exactlyOnceSupport(Map<String, String> config) { return ExactlyOnceSupport.SUPPORTED; }

    @Override
    public ConfigDef config() {
        return new ConfigDef()
            .define("file", ConfigDef.Type.STRING, ConfigDef.Importance.HIGH, "The file to read.")
            .define("topic", ConfigDef.Type.STRING, ConfigDef.Importance.HIGH, "The topic to write.");
    }

    public static class LineTask extends SourceTask {
        private static final int MAX_POLL_BYTES = 512 * 1024;

        private String file;
        private String topic;
        private long position;

        @Override public String version() { return "1"; }
        @Override public void stop() {}

        @Override
        public void start(Map<String, String> config) {
            file = config.get("file");
            topic = config.get("topic");
            var committed = context.offsetStorageReader().offset(Map.of("file", file));
            position = committed == null ? 0 : (Long) committed.get("position");
        }

        @Override
        public List<SourceRecord> poll() throws InterruptedException {
            Thread.sleep(100);
            byte[] bytes;
            try (var in = new FileInputStream(file)) {
                in.skipNBytes(position);
                bytes = in.readNBytes(MAX_POLL_BYTES);
            } catch (IOException e) {
                throw new ConnectException(e);
            }
            var records = new ArrayList<SourceRecord>();
            for (int start = 0, end = 0; end < bytes.length; end++) {
                if (bytes[end] == '\n') {
                    String line = new String(bytes, start, end - start, UTF_8);
                    position += end + 1 - start;
                    start = end + 1;
                    records.add(new SourceRecord(Map.of("file", file), Map.of("position", position), topic, Schema.STRING_SCHEMA, line));
                }
            }
            if (records.isEmpty() && bytes.length == MAX_POLL_BYTES) {
                throw new ConnectException("the line at byte " + position + " of " + file + " is too long");
            }
            return records;
        }
    }
}
