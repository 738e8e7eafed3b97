package adapter;

import java.util.Collection;
import java.util.HashMap;
import java.util.Map;
import java.util.Objects;
import java.util.Properties;
import java.util.stream.Collectors;
import org.apache.kafka.common.config.types.Password;

/** Turns the configuration that a test gave to Kafka's server into a node's server.properties. */
final class Settings {
    private Settings() {}

    static Properties of(Node node) {
        Map<String, String> settings = new HashMap<>();
        node.config.originals().forEach((key, value) -> settings.put(key, text(value)));
        if (node.listeners.arePlaintext()) {
            settings.remove("principal.builder.class"); // replaced by LoginRelay
            // Pawl rejects security settings that no listener uses.
            settings.keySet().removeIf(key ->
                key.matches("(listener\\.name\\..*\\.)?(ssl|sasl)\\..*") && !key.endsWith(".class"));
        }
        if (node.listeners.useTls()) {
            settings.put("pawl.ssl.stores.dir", System.getProperty("java.io.tmpdir")); // for dynamic changes
        } else {
            settings.remove("ssl.client.auth");
        }
        node.listeners.addTo(settings);
        // The tests expect Kafka's defaults.
        settings.put("pawl.isolation.level", "read_uncommitted");
        settings.put("pawl.dead.letters.enable", "false");
        settings.putIfAbsent("offsets.retention.minutes", "10080");
        if (node.hasAuthorizer()) {
            settings.merge("super.users", "User:" + Listeners.SUPER_USER, (others, own) -> others + ";" + own);
        } else {
            settings.put("authorizer.class.name", ""); // as in Kafka, whatever super.users and the other nodes say
        }
        settings.put("log.dirs", String.join(",", node.logDirs()));
        settings.remove("log.dir");
        settings.put("controller.quorum.voters", voters(node));
        settings.putAll(node.cluster.commonSettings);
        settings.remove("controller.quorum.bootstrap.servers"); // all nodes know the initial voters
        // Like Kafka, wait for the whole session timeout, so that a busy machine causes no failovers.
        settings.put("pawl.session.min.timeout.ms", text(node.config.getInt("broker.session.timeout.ms")));
        useKafkasReplication(settings);

        var properties = new Properties();
        properties.putAll(settings);
        return properties;
    }

    /** Pawl's defaults follow the size of the cluster, and it rejects a default factor below the minimum ISR. */
    private static void useKafkasReplication(Map<String, String> settings) {
        settings.putIfAbsent("min.insync.replicas", "1");
        settings.putIfAbsent("default.replication.factor", "1");
        int minIsr = Integer.parseInt(settings.get("min.insync.replicas").trim());
        if (Integer.parseInt(settings.get("default.replication.factor").trim()) < minIsr) {
            settings.remove("default.replication.factor");
        }
    }

    private static String voters(Node node) {
        return node.shared.controllerQuorumVotersFuture().join().entrySet().stream()
            .map(voter -> voter.getKey() + "@localhost:" + voter.getValue().getPort())
            .collect(Collectors.joining(","));
    }

    private static String text(Object value) {
        if (value instanceof Password password) {
            return password.value();
        }
        if (value instanceof Collection<?> list) {
            return list.stream().map(Settings::text).collect(Collectors.joining(","));
        }
        return value instanceof Class<?> type ? type.getName() : Objects.toString(value, "");
    }
}
