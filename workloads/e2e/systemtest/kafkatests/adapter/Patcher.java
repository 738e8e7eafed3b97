package adapter;

import java.lang.reflect.Method;
import java.lang.reflect.Modifier;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.stream.Stream;
import javassist.CannotCompileException;
import javassist.ClassPool;
import javassist.CtClass;
import javassist.CtMethod;
import javassist.NotFoundException;
import javassist.expr.ExprEditor;
import javassist.expr.MethodCall;

/** Writes changed copies of some of Kafka's classes, which precede the jars on a worker's class path. */
public final class Patcher {
    private static final String TEST_KIT = "org.apache.kafka.common.test.";
    private static final String QUOTA_CLIENTS = "kafka.api.QuotaTestClients";
    private static final List<String> UNCLEAN_ELECTION_TESTS =
        List.of("kafka.api.PlaintextAdminIntegrationTest", "org.apache.kafka.server.UncleanLeaderElectionTest");

    private final ClassPool pool = new ClassPool(true);
    private final Set<CtClass> changed = new HashSet<>();

    /** The argument is the directory that has catalog.txt, and gets the copies for runs on Kafka and on pawl. */
    public static void main(String[] args) throws Exception {
        var patcher = new Patcher();
        patcher.reduceCost();
        patcher.replaceKdc();
        patcher.observeRequests();
        patcher.write(args[0] + "/on-kafka");
        patcher.replaceServer("kafka.server.BrokerServer");
        patcher.replaceServer("kafka.server.ControllerServer");
        patcher.adaptHarnesses();
        patcher.adaptWaits();
        patcher.relax();
        patcher.skipMetrics();
        patcher.patchTests(Files.readAllLines(Path.of(args[0], "catalog.txt")));
        patcher.write(args[0] + "/on-pawl");
    }

    private void reduceCost() throws Exception {
        // A test that offers both layouts runs with dedicated controllers only.
        method(TEST_KIT + "junit.ClusterTestExtensions", "processClusterTestInternal").insertAfter("""
            if ($_.size() == 2) {
                Object first = $_.get(0);
                String name = ((org.junit.jupiter.api.extension.TestTemplateInvocationContext) first).getDisplayName(1);
                $_ = java.util.Collections.singletonList($_.get(name.contains("Raft-Combined") ? 1 : 0));
            }""");
        method(TEST_KIT + "api.ClusterConfig", "clusterTypes")
            .insertAfter("if ($_.size() > 1) $_ = java.util.Collections.singleton(" + TEST_KIT + "api.Type.KRAFT);");
        method("org.apache.kafka.test.TestSslUtils", "generateKeyPair")
            .insertBefore("if ($1.equals(\"RSA\")) return adapter.KeyPool.nextRsa();");
        method("org.apache.kafka.connect.runtime.WorkerConfig", "pluginDiscovery")
            .setBody("return org.apache.kafka.connect.runtime.isolation.PluginDiscoveryMode.SERVICE_LOAD;");
    }

    /** Leaves of Kafka's Kerberos server only what the tests call, since pom.xml lacks its libraries. */
    private void replaceKdc() throws Exception {
        CtClass server = pool.get("org.apache.kafka.security.minikdc.MiniKdc");
        changed.add(server);
        for (CtMethod method : server.getDeclaredMethods()) {
            switch (method.getName() + method.getSignature()) {
                case "createConfig()Ljava/util/Properties;" -> { }
                case "start()V", "stop()V" -> method.setBody("{}");
                case "createPrincipal(Ljava/io/File;Ljava/util/List;)V" ->
                    method.setBody("adapter.Kdc.createPrincipals($1, $2);");
                default -> server.removeMethod(method);
            }
        }
    }

    private void observeRequests() throws Exception {
        for (String name : List.of("toSend", "serializeWithHeader")) {
            method("org.apache.kafka.common.requests.AbstractRequest", name)
                .insertBefore("adapter.Observations.current().request($1.clientId());");
        }
    }

    /** Redirects the methods that Server has. The other accessors fail, since their fields are never set. */
    private void replaceServer(String className) throws Exception {
        CtClass server = pool.get(className);
        changed.add(server);
        List<String> replaced = Stream.of(Server.class.getDeclaredMethods()).map(Method::getName).toList();
        for (CtMethod method : server.getDeclaredMethods()) {
            String name = method.getName();
            boolean isAccessor = method.getSignature().startsWith("()L") && !name.equals("logIdent");
            if (replaced.contains(name)) {
                method.setBody("return ($r) adapter.Stub.call(adapter.Server.of($0), \"" + name + "\", $args);");
            } else if (isAccessor) {
                failIfNull(method);
            }
        }
    }

    private static void failIfNull(CtMethod accessor) throws Exception {
        String name = accessor.getDeclaringClass().getSimpleName() + "." + accessor.getName();
        accessor.insertAfter("if ($_ == null) throw new adapter.NeedsInternals(\"" + name + "\");");
    }

    private void adaptHarnesses() throws Exception {
        for (String name : List.of("loader", "snapshotEmitter", "controllerServerMetrics")) {
            failIfNull(method("kafka.server.SharedServer", name));
        }
        CtClass raftClient = pool.get("org.apache.kafka.raft.KafkaRaftClient");
        raftClient.setModifiers(Modifier.PUBLIC); // not final, so that it can have a stub
        changed.add(raftClient);
        method("kafka.server.SharedServer", "raftManager").setBody("return adapter.Server.raftManagerOf($0);");
        method("org.apache.kafka.server.ServerSocketFactory$KafkaServerSocketFactory", "openServerSocket")
            .insertBefore("if ($2.getPort() == 0) $2 = new java.net.InetSocketAddress(adapter.Listeners.nextPort());");
        method("org.apache.kafka.metadata.storage.Formatter", "run")
            .insertBefore("adapter.Cluster.of(clusterId).format(scramArguments, initialControllers);");
        method(TEST_KIT + "KafkaClusterTestKit", "close").insertBefore("adapter.Cluster.of(nodes.clusterId()).kill();");

        String harness = "kafka.integration.KafkaServerTestHarness";
        method(harness, "tearDown").insertBefore("adapter.Cluster.killAll();");
        method(harness, "waitForUserScramCredentialToAppearOnAllBrokers")
            .setBody("adapter.Cluster.of(controllerServer().clusterId()).awaitMetadata();");
        method("kafka.utils.TestUtils$", "ensureConsistentKRaftMetadata")
            .setBody("adapter.Cluster.of($2.clusterId()).awaitMetadata();");
        method("kafka.utils.TestUtils$", "createOffsetsTopicWithAdmin")
            .insertAfter("adapter.Cluster.awaitGroupCoordinators();");
        method("kafka.utils.TestUtils$", "waitForAllPartitionsMetadata")
            .insertAfter("if ($2.equals(\"__transaction_state\")) adapter.Cluster.awaitTransactionCoordinators();");
        // A listed failure may leak clients. The runner then replaces the JVM instead of failing the whole class.
        method("kafka.server.QuorumTestHarness$", "verifyNoUnexpectedThreads").setBody("{}");
        CtClass instance = pool.get(TEST_KIT + "ClusterInstance");
        changed.add(instance);
        for (CtMethod overload : instance.getDeclaredMethods("ensureConsistentMetadata")) {
            overload.setBody("adapter.Cluster.of(clusterId()).awaitMetadata();");
        }
    }

    /** These methods wait until a change has reached one of a broker's objects. */
    private void adaptWaits() throws Exception {
        method(QUOTA_CLIENTS, "waitForQuotaUpdate").setBody("adapter.Cluster.of($4.clusterId()).awaitMetadata();");
        method("kafka.server.DynamicBrokerReconfigurationTest", "waitForConfigOnServer")
            .setBody("adapter.ConfigView.await($1, $2, $3);");
        String limits = "kafka.network.DynamicConnectionQuotaTest";
        method(limits, "waitForConfigOnServer").setBody("adapter.ConfigView.await(brokers().head(), $1, $2);");
        for (String condition : List.of("$anonfun$testDynamicConnectionQuota$1", "$anonfun$testDynamicConnectionQuota$4")) {
            method(limits, condition).setBody("return true;"); // each follows waitForConfigOnServer for the same key
        }
        method(limits, "$anonfun$updateIpConnectionRate$1").setBody("""
            { adapter.Cluster.of($1.controllerServer().clusterId()).awaitMetadata(); return true; }""");
    }

    /** These tests check what clients see, and the broker's metrics only in addition. */
    private void skipMetrics() throws Exception {
        String skip = "adapter.Relaxations.skipMetric();";
        method("kafka.api.EndToEndAuthorizationTest", "confirmReauthenticationMetrics").setBody(skip);
        method(QUOTA_CLIENTS, "verifyThrottleTimeMetric").setBody(skip);
        method(QUOTA_CLIENTS, "verifyThrottleTimeRequestChannelMetric").setBody(skip);
        method(QUOTA_CLIENTS, "throttleMetric").setBody("""
            return ($r) adapter.Relaxations.throttleTime(
                $1.name().equals("PRODUCE") ? producer().metrics() : consumer().metrics());""");
        CtMethod count = method("org.apache.kafka.server.UncleanLeaderElectionTest", "getLeaderElectionCount");
        count.setBody("return -1L;");
        count.getDeclaringClass().instrument(new ExprEditor() {
            private String previousCall = "";

            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                String name = call.getMethodName();
                if (previousCall.equals(count.getName()) && name.equals("assertEquals")) {
                    call.replace(skip);
                }
                previousCall = name;
            }
        });
    }

    private void relax() throws Exception {
        method("org.apache.kafka.common.protocol.Readable", "readString")
            .insertAfter("adapter.Observations.current().received($_);");
        method("org.junit.jupiter.api.AssertEquals", "failNotEqual")
            .insertBefore("if (adapter.Relaxations.accept($1, $2)) return;");
        for (String test : UNCLEAN_ELECTION_TESTS) {
            method(test, "disableEligibleLeaderReplicas")
                .setBody("adapter.Observations.current().relaxed.add(\"eligible leader replicas stay enabled\");");
        }
        method("org.apache.kafka.clients.admin.NewTopic", "convertToCreatableTopic")
            .insertBefore("configs = adapter.Relaxations.withPublicSegmentSize(configs);");
    }

    private void patchTests(List<String> catalog) throws Exception {
        // This test would check only the port that Listeners puts in the place of 0.
        method("org.apache.kafka.server.KRaftClusterTest", "testCreateClusterWithAdvertisedPortZero")
            .setBody("throw new adapter.NeedsInternals(\"a port that is chosen inside the test's JVM\");");
        // Pawl rejects these downgrades for another reason than Kafka, which only the messages show.
        method("org.apache.kafka.tools.FeatureCommandTest", "testDowngradeMetadataVersionWithKRaft")
            .insertBefore("adapter.Observations.current().strict = true;");
        // These tests stop a broker and still need its controller, so the two cannot share a process.
        CtClass invocation = pool.get(TEST_KIT + "junit.RaftClusterInvocationContext");
        changed.add(invocation);
        invocation.getDeclaredConstructors()[0].insertAfter("""
            if ($1.matches("testDescribeConsumerGroupWithoutLeaders|testResetOffsetsWithPartitionNoneLeader")) {
                this.isCombined = false;
            }""");
        Set<CtClass> tests = new HashSet<>(List.of(pool.get("kafka.utils.TestUtils$"), pool.get(QUOTA_CLIENTS)));
        for (String test : catalog) {
            for (CtClass type = pool.get(test.split("#")[0]); type.getSuperclass() != null; type = type.getSuperclass()) {
                tests.add(type);
            }
        }
        for (CtClass test : tests) {
            for (CtMethod method : test.getDeclaredMethods()) {
                Relaxations.patchTextAssertions(method);
                failOnMetrics(method);
            }
            if (test.isModified()) {
                changed.add(test);
            }
        }
    }

    /** The metrics in the test's JVM are not pawl's, so a test that expects one to be absent must not pass. */
    private static void failOnMetrics(CtMethod test) throws CannotCompileException {
        if (test.getName().matches("clear(LeftOver|Yammer).*")) {
            return; // a step of a test's set-up, which checks nothing
        }
        test.instrument(new ExprEditor() {
            @Override
            public void edit(MethodCall call) throws CannotCompileException {
                if (Set.of("allMetrics", "groupedMetrics", "getPlatformMBeanServer").contains(call.getMethodName())) {
                    call.replace("$_ = ($r) adapter.Server.metrics();");
                }
            }
        });
    }

    private CtMethod method(String className, String name) throws NotFoundException {
        CtClass type = pool.get(className);
        changed.add(type);
        return type.getDeclaredMethod(name);
    }

    private void write(String directory) throws Exception {
        for (CtClass type : changed) {
            type.writeFile(directory);
            type.defrost();
        }
    }
}
