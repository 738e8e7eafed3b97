package adapter;

import java.time.Duration;
import java.util.Map;
import kafka.network.SocketServer;
import kafka.raft.KafkaRaftManager;
import kafka.server.BrokerServer;
import kafka.server.ControllerApis;
import kafka.server.ControllerServer;
import kafka.server.KafkaApis;
import kafka.server.ReplicaManager;
import kafka.server.SharedServer;
import org.apache.kafka.common.internals.Plugin;
import org.apache.kafka.common.network.ListenerName;
import org.apache.kafka.common.security.token.delegation.internals.DelegationTokenCache;
import org.apache.kafka.controller.Controller;
import org.apache.kafka.coordinator.group.GroupCoordinator;
import org.apache.kafka.metadata.BrokerState;
import org.apache.kafka.metadata.KRaftMetadataCache;
import org.apache.kafka.server.authorizer.Authorizer;
import org.apache.kafka.storage.internals.log.LogManager;
import org.apache.kafka.test.TestUtils;
import scala.Option;

/** Stands in for BrokerServer and ControllerServer, and for their request handlers and coordinators. */
public record Server(Node node) {
    public static Server of(BrokerServer broker) {
        return new Server(Cluster.of(broker.clusterId()).node(broker.sharedServer()));
    }

    public static Server of(ControllerServer controller) {
        Node node = Cluster.of(controller.clusterId()).node(controller.sharedServer());
        controller.socketServerFirstBoundPortFuture().complete(node.listeners.peerPort);
        return new Server(node);
    }

    public static KafkaRaftManager<?> raftManagerOf(SharedServer shared) {
        return Stub.of(KafkaRaftManager.class, new ControllerView(Cluster.of(shared.clusterId()).node(shared)));
    }

    void startup() throws Exception {
        node.start();
    }

    void shutdown() throws Exception {
        node.stop(Node.STOP_TIMEOUT);
    }

    void shutdown(Duration timeout) throws Exception {
        node.stop(timeout);
    }

    void awaitShutdown() throws InterruptedException {
        TestUtils.waitForCondition(this::isShutdown, "the node is still running");
    }

    boolean isShutdown() {
        return !node.isRunning();
    }

    BrokerState brokerState() {
        return node.isRunning() ? BrokerState.RUNNING : BrokerState.NOT_RUNNING;
    }

    int brokerId() {
        return node.id;
    }

    int boundPort(ListenerName listener) {
        return node.listeners.port(listener.value());
    }

    SocketServer socketServer() {
        return Stub.of(SocketServer.class, new SocketView(node));
    }

    DelegationTokenCache tokenCache() {
        return Stub.of(DelegationTokenCache.class, new TokenView(node));
    }

    KafkaApis dataPlaneRequestProcessor() {
        return Stub.of(KafkaApis.class, this);
    }

    ControllerApis controllerApis() {
        return Stub.of(ControllerApis.class, this);
    }

    GroupCoordinator groupCoordinator() {
        return Stub.of(GroupCoordinator.class, this);
    }

    KRaftMetadataCache metadataCache() {
        return Stub.of(KRaftMetadataCache.class, new MetadataView(node));
    }

    Controller controller() {
        return Stub.of(Controller.class, new ControllerView(node));
    }

    ReplicaManager replicaManager() {
        return Stub.of(ReplicaManager.class, new ReplicaView(node));
    }

    LogManager logManager() {
        return Stub.of(LogManager.class, new ReplicaView(node));
    }

    Option<Plugin<Authorizer>> authorizerPlugin() {
        if (!node.hasAuthorizer()) {
            return Option.empty();
        }
        Authorizer authorizer = Stub.of(Authorizer.class, new AclView(node));
        return Option.apply(Plugin.wrapInstance(authorizer, null, "authorizer.class.name"));
    }

    public static Object metrics() {
        throw new NeedsInternals("the server's metrics");
    }

    /** Tests use this to choose the protocols that they try. */
    boolean isConsumerGroupProtocolEnabled() {
        return node.config.getList("group.coordinator.rebalance.protocols").contains("consumer");
    }

    /** The settings that tests send when they create the offsets topic themselves. */
    Map<String, String> groupMetadataTopicConfigs() {
        return Map.of(
            "cleanup.policy", "compact",
            "compression.type", "producer",
            "segment.bytes", node.config.getInt("offsets.topic.segment.bytes").toString());
    }
}
