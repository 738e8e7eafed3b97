import org.apache.spark.sql.SparkSession;
import org.apache.spark.sql.streaming.Trigger;

/**
 * Copies the committed records of the topic "lines" to text files in STATE_DIR/archive, exactly
 * once. It uses the file sink because Spark's Kafka sink is only at-least-once.
 */
public class Archive {
    public static void main(String[] args) throws Exception {
        if (args.length != 2) {
            System.err.println("usage: Archive BROKERS STATE_DIR");
            System.exit(2);
        }
        var spark = SparkSession.builder()
            .master("local[2]")
            .config("spark.driver.host", "127.0.0.1")
            .config("spark.ui.enabled", false)
            .getOrCreate();
        spark.readStream()
            .format("kafka")
            .option("kafka.bootstrap.servers", args[0])
            .option("kafka.isolation.level", "read_committed")
            .option("subscribe", "lines")
            .option("startingOffsets", "earliest")
            .load()
            .selectExpr("CAST(value AS STRING)")
            .writeStream()
            .format("text")
            .option("checkpointLocation", args[1] + "/checkpoint")
            .trigger(Trigger.ProcessingTime("1 second"))
            .start(args[1] + "/archive")
            .awaitTermination();
    }
}
