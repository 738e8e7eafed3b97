package adapter;

import java.io.IOException;
import java.net.InetAddress;
import java.nio.file.Files;
import java.nio.file.Path;
import kafka.network.ConnectionQuotas;
import kafka.server.KafkaConfig;
import org.apache.kafka.common.network.ListenerName;

/** Stands in for a node's SocketServer. */
record SocketView(Node node) {
    private static final String LISTENING = "0A";

    KafkaConfig config() {
        return node.config;
    }

    int boundPort(ListenerName listener) {
        return node.listeners.port(listener.value());
    }

    /** A test may hold this object, but not call it. */
    ConnectionQuotas connectionQuotas() {
        return Stub.of(ConnectionQuotas.class, this);
    }

    /** Asks the kernel, since a request would count against the limit under test. All clients have one address. */
    int connectionCount(InetAddress client) throws IOException {
        int count = 0;
        for (String socket : Files.readAllLines(Path.of("/proc/net/tcp")).stream().skip(1).toList()) {
            String[] fields = socket.strip().split(" +");
            int localPort = Integer.parseInt(fields[1].split(":")[1], 16);
            boolean hasInode = !fields[9].equals("0"); // it has been accepted, and not yet closed
            if (hasInode && !fields[3].equals(LISTENING) && node.listeners.hasPort(localPort)) {
                count++;
            }
        }
        return count;
    }
}
