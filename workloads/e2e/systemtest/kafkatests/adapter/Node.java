package adapter;

import java.io.IOException;
import java.io.UncheckedIOException;
import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.TimeUnit;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import kafka.server.KafkaConfig;
import kafka.server.SharedServer;
import org.apache.kafka.common.protocol.ApiMessage;
import org.apache.kafka.common.requests.AbstractRequest;
import org.apache.kafka.common.utils.Utils;

/** The pawl process that runs in place of one of Kafka's servers. */
final class Node {
    static final Duration STOP_TIMEOUT = Duration.ofSeconds(60);

    final Cluster cluster;
    final SharedServer shared;
    final KafkaConfig config;
    final int id;
    final Listeners listeners;

    private volatile Process process; // null while the test wants the node stopped
    private volatile boolean ready;
    private Path log;
    private Observations launchingCase;

    Node(Cluster cluster, SharedServer shared) {
        this.cluster = cluster;
        this.shared = shared;
        config = shared.brokerConfig();
        id = config.nodeId();
        try {
            listeners = new Listeners(this);
        } catch (IOException | ReflectiveOperationException e) {
            throw new IllegalStateException("cannot set up the listeners of node " + id, e);
        }
    }

    boolean hasRole(String role) {
        return config.getList("process.roles").contains(role);
    }

    boolean hasAuthorizer() {
        String name = config.getString("authorizer.class.name");
        // This test's authorizer allows everything to this principal.
        boolean allowsAll = config.getClass("principal.builder.class").getName()
            .equals("kafka.server.AlterCredentialsTest$TestPrincipalBuilderReturningAuthorized");
        return !Utils.isBlank(name) && !allowsAll;
    }

    /** Anonymous clients may neither pass an authorizer nor describe delegation tokens. */
    boolean adapterLogsIn() {
        return hasAuthorizer() || config.getPassword("delegation.token.secret.key") != null;
    }

    List<String> logDirs() {
        return hasRole("broker") ? config.logDirs() : List.of(config.metadataLogDir());
    }

    boolean isRunning() {
        Process current = process;
        return ready && current != null && current.isAlive();
    }

    void start() throws IOException, InterruptedException {
        if (config.getBoolean("remote.log.storage.system.enable")) {
            cluster.enableTiering();
        }
        Process started = launch();
        while (!logLines().contains("ready")) {
            if (started.waitFor(25, TimeUnit.MILLISECONDS)) {
                throw new IllegalStateException(exitMessage(started));
            }
        }
        ready = true;
    }

    private synchronized Process launch() throws IOException {
        if (process != null) {
            return process;
        }
        for (String directory : shared.metaPropsEnsemble().logDirProps().keySet()) {
            cluster.emptyOnFirstUse(Path.of(directory));
        }
        Path settings = Files.createTempFile("node-" + id + "-", ".properties");
        try (var out = Files.newBufferedWriter(settings)) {
            Settings.of(this).store(out, null);
        }
        log = Files.createTempFile("node-" + id + "-", ".log");
        launchingCase = Observations.current();
        launchingCase.files.addAll(List.of(settings, log));

        var command = new ProcessBuilder(System.getProperty("pawl"), "serve", "--config=" + settings, "--http=");
        command.environment().clear();
        command.environment().put("GOMAXPROCS", "1");
        if (!listeners.arePlaintext()) {
            command.environment().put("KAFKA_OPTS", Stream.of("java.security.auth.login.config", Kdc.CONFIG_PROPERTY)
                .filter(name -> System.getProperty(name) != null)
                .map(name -> "-D" + name + "=" + System.getProperty(name))
                .collect(Collectors.joining(" ")));
        }
        listeners.openRelays();
        // Until a child has started, it holds copies of all sockets, including those whose ports another node needs.
        synchronized (Node.class) {
            process = command.redirectErrorStream(true).redirectOutput(log.toFile()).start();
        }
        return process;
    }

    synchronized void stop(Duration timeout) throws IOException, InterruptedException {
        if (isRunning()) {
            ready = false;
            process.destroy();
            // A test that gives a shorter timeout wants the node killed after it.
            boolean mustExit = timeout.compareTo(STOP_TIMEOUT) >= 0;
            boolean exited = process.waitFor((mustExit ? STOP_TIMEOUT : timeout).toMillis(), TimeUnit.MILLISECONDS);
            if (exited && process.exitValue() == 0) {
                process = null;
            } else if (!exited && mustExit) {
                Observations.current().crashes.add("node " + id + " hangs in its shutdown");
            }
        }
        kill();
    }

    synchronized void kill() throws IOException {
        ready = false;
        listeners.closeRelays();
        reportExit();
        if (process == null) {
            return;
        }
        process.destroyForcibly();
        while (process.isAlive()) {
            Utils.sleep(2);
        }
        process = null;
    }

    /** Fails the case if the process has ended by itself. */
    synchronized void reportExit() {
        if (process != null && !process.isAlive()) {
            // A case ends when its first node rejects the settings, so another may do that during the next case.
            (rejectedSettings() ? launchingCase.faults : Observations.current().crashes).add(exitMessage(process));
            process = null;
        }
    }

    private List<String> logLines() {
        try {
            return Files.readAllLines(log, StandardCharsets.ISO_8859_1);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }

    /** Whether the process ended with a usage error. A panic has the same exit status, but no such message. */
    private boolean rejectedSettings() {
        return process.exitValue() == 2 && logLines().stream().anyMatch(line -> line.startsWith("pawl serve: "));
    }

    private String exitMessage(Process ended) {
        List<String> lines = logLines();
        String last = lines.isEmpty() ? "" : lines.get(lines.size() - 1);
        return "node " + id + " exited with status " + ended.exitValue() + ": " + last;
    }

    /** Sends a request as a super user. Harnesses also poll stopped brokers, for which a running one responds. */
    ApiMessage send(AbstractRequest.Builder<?> request) {
        Node target = isRunning() ? this : cluster.runningBrokers().stream().findAny()
            .orElseThrow(() -> new NeedsInternals("the state of a stopped broker"));
        try (var connection = new Connection(target.listeners.adapterPort)) {
            if (target.adapterLogsIn()) {
                connection.logIn(Listeners.SUPER_USER);
            }
            return connection.send(request);
        } catch (IOException e) {
            throw new UncheckedIOException(e);
        }
    }
}
