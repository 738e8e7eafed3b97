package adapter;

import java.io.IOException;
import java.net.InetAddress;
import java.net.InetSocketAddress;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.atomic.AtomicInteger;
import org.apache.kafka.common.Endpoint;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.auth.KafkaPrincipal;
import org.apache.kafka.common.security.auth.KafkaPrincipalBuilder;
import org.apache.kafka.common.security.auth.PlaintextAuthenticationContext;
import org.apache.kafka.common.security.auth.SecurityProtocol;
import org.apache.kafka.common.utils.Utils;
import scala.jdk.javaapi.CollectionConverters;

/** A node's listeners: those of the test, with fixed ports, and two of the adapter's. */
public final class Listeners {
    static final String SUPER_USER = "adapter";
    private static final AtomicInteger PORTS_USED = new AtomicInteger();

    /** A listener with a user accepts only that user. If the ports differ, a LoginRelay connects them. */
    private record Listener(String name, SecurityProtocol protocol, int port, int nodePort, String user) {}

    final int peerPort;
    final int adapterPort = nextPort();
    private final Node node;
    private final List<Listener> all = new ArrayList<>();
    private final List<LoginRelay> relays = new ArrayList<>();

    /** Returns a port below the ephemeral range, so that it stays free while its node is stopped. */
    public static int nextPort() {
        return 10_000 + PORTS_USED.getAndIncrement() % 20_000;
    }

    Listeners(Node node) throws IOException, ReflectiveOperationException {
        this.node = node;
        for (Endpoint endpoint : CollectionConverters.asJava(node.config.listeners())) {
            int port = takePort(endpoint);
            String user = builtUser(endpoint);
            int nodePort = user == null ? port : nextPort();
            all.add(new Listener(endpoint.listener(), endpoint.securityProtocol(), port, nodePort, user));
        }
        peerPort = node.hasRole("controller") ? port(node.config.controllerListenerNames().get(0)) : nextPort();
        String user = node.adapterLogsIn() ? SUPER_USER : null;
        all.add(new Listener("ADAPTER", SecurityProtocol.PLAINTEXT, adapterPort, adapterPort, user));
        int unused = nextPort();
        all.add(new Listener("PEERS", SecurityProtocol.PLAINTEXT, unused, unused, null));
    }

    /** Closes the socket that the harness may have bound in advance, and returns its port. */
    private int takePort(Endpoint endpoint) throws IOException {
        var address = new InetSocketAddress(endpoint.port());
        try (var channel = node.shared.socketFactory().openServerSocket(endpoint.listener(), address, -1, -1)) {
            return channel.socket().getLocalPort();
        }
    }

    /** Returns the user that the test's principal builder gives to a plaintext client listener, or null. */
    private String builtUser(Endpoint endpoint) throws ReflectiveOperationException {
        Class<?> type = node.config.getClass("principal.builder.class");
        boolean isDefault = type.getSimpleName().equals("DefaultKafkaPrincipalBuilder");
        boolean isController = node.config.controllerListenerNames().contains(endpoint.listener());
        if (isDefault || isController || endpoint.securityProtocol() != SecurityProtocol.PLAINTEXT) {
            return null;
        }
        var builder = (KafkaPrincipalBuilder) type.getConstructor().newInstance();
        var context = new PlaintextAuthenticationContext(InetAddress.getLoopbackAddress(), endpoint.listener());
        KafkaPrincipal principal = builder.build(context);
        return principal.equals(KafkaPrincipal.ANONYMOUS) ? null : principal.getName();
    }

    boolean arePlaintext() {
        return all.stream().allMatch(listener -> listener.protocol == SecurityProtocol.PLAINTEXT);
    }

    boolean useTls() {
        return all.stream().anyMatch(listener -> listener.protocol.name.endsWith("SSL"));
    }

    boolean hasPort(int port) {
        return all.stream().anyMatch(listener -> listener.nodePort == port);
    }

    int port(String name) {
        return all.stream().filter(listener -> listener.name.equals(name)).findAny().orElseThrow().port;
    }

    void addTo(Map<String, String> settings) {
        Map<String, SecurityProtocol> protocols = new TreeMap<>();
        node.config.effectiveListenerSecurityProtocolMap().forEach((name, value) -> protocols.put(name.value(), value));
        List<String> bound = new ArrayList<>();
        List<String> advertised = new ArrayList<>();
        for (Listener listener : all) {
            bound.add(listener.name + "://localhost:" + listener.nodePort);
            advertised.add(listener.name + "://" + advertisedAddress(listener));
            protocols.put(listener.name, listener.user == null ? listener.protocol : SecurityProtocol.SASL_PLAINTEXT);
            if (listener.user != null) {
                String prefix = new ListenerName(listener.name).configPrefix();
                settings.put(prefix + "sasl.enabled.mechanisms", "PLAIN");
                settings.put(prefix + "plain.sasl.jaas.config",
                    "org.apache.kafka.common.security.plain.PlainLoginModule required user_%s=\"%s\";"
                        .formatted(listener.user, Connection.PASSWORD));
            }
        }
        settings.put("listeners", String.join(",", bound));
        settings.put("advertised.listeners", String.join(",", advertised));
        settings.put("listener.security.protocol.map", Utils.mkString(protocols, "", "", ":", ","));
        settings.put("pawl.peer.listen", "localhost:" + peerPort);
        // With a plaintext inter-broker listener, the peer port has the controller listener's protocol.
        settings.put("inter.broker.listener.name", "PEERS");
        settings.remove("security.inter.broker.protocol");
        settings.remove("sasl.mechanism.inter.broker.protocol");
    }

    /** Returns the address that the test advertises for a listener, unless it leaves the port open. */
    private String advertisedAddress(Listener listener) {
        return CollectionConverters.asJava(node.config.effectiveAdvertisedBrokerListeners()).stream()
            .filter(endpoint -> endpoint.listener().equals(listener.name) && endpoint.port() != 0)
            .map(endpoint -> endpoint.host() + ":" + endpoint.port())
            .findAny()
            .orElse("localhost:" + listener.port);
    }

    void openRelays() throws IOException {
        for (Listener listener : all) {
            if (listener.port != listener.nodePort) {
                relays.add(new LoginRelay(listener.port, listener.nodePort, listener.user));
            }
        }
    }

    void closeRelays() throws IOException {
        for (LoginRelay relay : relays) {
            relay.close();
        }
        relays.clear();
    }
}
