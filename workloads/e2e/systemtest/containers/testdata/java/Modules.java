import org.testcontainers.kafka.ConfluentKafkaContainer;
import org.testcontainers.kafka.KafkaContainer;
import org.testcontainers.utility.DockerImageName;

/** Starts pawl under each of Java's Kafka modules, and runs the arguments with the address in PAWL_BROKERS. */
public class Modules {
    @SuppressWarnings("deprecation")
    public static void main(String[] command) throws Exception {
        var image = DockerImageName.parse("pawl-testcontainers:8.0.0");
        try (var kafka = new KafkaContainer(image.asCompatibleSubstituteFor("apache/kafka"))) {
            kafka.start();
            run(command, kafka.getBootstrapServers());
        }
        var confluent = image.asCompatibleSubstituteFor("confluentinc/cp-kafka");
        try (var kafka = new ConfluentKafkaContainer(confluent)) {
            kafka.start();
            run(command, kafka.getBootstrapServers());
        }
        try (var kafka = new org.testcontainers.containers.KafkaContainer(confluent)) {
            kafka.start();
            run(command, kafka.getBootstrapServers().replace("PLAINTEXT://", ""));
        }
    }

    private static void run(String[] command, String servers) throws Exception {
        var builder = new ProcessBuilder(command).inheritIO();
        builder.environment().put("PAWL_BROKERS", servers);
        if (builder.start().waitFor() != 0) {
            throw new IllegalStateException("the command failed against " + servers);
        }
    }
}
