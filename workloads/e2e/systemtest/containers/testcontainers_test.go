//go:build containers && linux

package containers

import (
	"cmp"
	"slices"
	"strings"
	"testing"
)

func TestTestcontainersModules(t *testing.T) {
	long(t)
	t.Setenv("HOME", t.TempDir())                    // a .testcontainers.properties could name another engine
	t.Setenv("TESTCONTAINERS_RYUK_DISABLED", "true") // both need an image from a registry
	t.Setenv("TESTCONTAINERS_CHECKS_DISABLE", "true")
	t.Setenv("TESTCONTAINERS_HOST_OVERRIDE", "127.0.0.1")
	roundTrip := []string{"sh", "-ec", `echo hello | "$0" produce greetings --timeout 1m; "$0" consume greetings --count 1 --timeout 1m | grep hello`, pawl}
	for name, program := range map[string][]string{
		"go":   {repository + "/bin/testcontainers-go"},
		"java": {"java", "-XX:TieredStopAtLevel=1", "-Duser.home=" + t.TempDir(), "-cp", repository + "/bin/testcontainers-java/*", "testdata/java/Modules.java"},
	} {
		t.Run(name, func(t *testing.T) { wantContains(t, run(t, slices.Concat(program, roundTrip)...), "hello") })
	}
}

func TestTestcontainersBadInput(t *testing.T) {
	long(t)
	c := newContainer(t)
	c.launch("--env=KAFKA_NUM_PARTITIONS=many", variantImage)
	c.awaitExit(2)
	c.remove()

	c.start(variantImage)
	wantFailure(t, "supports only", c.exec("kafka-configs", "--alter", "--add-config", "retention.ms=1")...)
	wantFailure(t, "has only", c.exec("kafka-storage", "info")...)
	wantFailure(t, "Permission denied", c.exec("touch", "/usr/bin/pawl")...)
}

// This covers the languages and modes that TestTestcontainersModules does not run.
func TestTestcontainersStartCommands(t *testing.T) {
	long(t)
	for _, module := range moduleStarts() {
		t.Run(module.name, func(t *testing.T) { testModule(t, module) })
	}
}

// moduleStart is what a Testcontainers module does to start a container. In its commands, $ADVERTISED has the listeners
// with the published port, which a module knows only once the container runs.
type moduleStart struct {
	name       string
	shell      string   // by default bash
	clientPort string   // 9092, or by default 9093; the listener BROKER has the other
	zooKeeper  string   // its address, or empty for KRaft
	env        []string // besides moduleEnv
	commands   []string // of its start script
	log        string   // the pattern that it waits for, if any
	ports      []string // that it waits for
	exec       string   // a command that it then runs in the container, if any
	execLog    string   // the pattern that it waits for after that
	mechanism  string   // of SASL, if any
	hasACLs    bool
}

const (
	apacheRun    = "/etc/kafka/docker/run"
	confluentDir = "/etc/confluent/docker/"
	moduleEnv    = `KAFKA_BROKER_ID=1 KAFKA_INTER_BROKER_LISTENER_NAME=BROKER KAFKA_OFFSETS_TOPIC_REPLICATION_FACTOR=1
		KAFKA_OFFSETS_TOPIC_NUM_PARTITIONS=1 KAFKA_GROUP_INITIAL_REBALANCE_DELAY_MS=0
		KAFKA_TRANSACTION_STATE_LOG_MIN_ISR=1 KAFKA_TRANSACTION_STATE_LOG_REPLICATION_FACTOR=1
		KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807 CLUSTER_ID=cGF3bC10ZXN0LWNsdXN0ZQ`
	kraftEnv = `KAFKA_NODE_ID=1 KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER
		KAFKA_CONTROLLER_QUORUM_VOTERS=1@localhost:9094`

	jaasPath  = "/etc/kafka/secrets/jaas.conf"
	jaasLogin = `required username="ops" password="secret"`
	scramJAAS = "KafkaServer { org.apache.kafka.common.security.scram.ScramLoginModule " + jaasLogin + "; };"
	plainJAAS = "org.apache.kafka.common.security.plain.PlainLoginModule " + jaasLogin +
		` user_ops="secret" user_guest="secret";`
)

// saslEnv has the variables of each mechanism, as the Java module's own tests set them.
var saslEnv = map[string][]string{
	"PLAIN": {
		"KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=PLAIN",
		"KAFKA_LISTENER_NAME_PLAINTEXT_SASL_ENABLED_MECHANISMS=PLAIN",
		"KAFKA_LISTENER_NAME_PLAINTEXT_PLAIN_SASL_JAAS_CONFIG=" + plainJAAS,
		"KAFKA_LISTENER_NAME_BROKER_SASL_ENABLED_MECHANISMS=PLAIN",
		"KAFKA_LISTENER_NAME_BROKER_PLAIN_SASL_JAAS_CONFIG=" + plainJAAS,
	},
	"SCRAM-SHA-256": {
		"KAFKA_SASL_MECHANISM_INTER_BROKER_PROTOCOL=SCRAM-SHA-256",
		"KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
		"KAFKA_LISTENER_NAME_PLAINTEXT_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256",
		"KAFKA_OPTS=-Djava.security.auth.login.config=" + jaasPath,
	},
}

func moduleStarts() []moduleStart {
	const (
		running       = "Transitioning from RECOVERY to RUNNING"
		started       = `\[KafkaServer id=\d+\] started`
		serverStarted = "Kafka Server started"
		embedded      = "localhost:2181"

		configure  = confluentDir + "configure"
		launch     = confluentDir + "launch"
		run        = confluentDir + "run"
		source     = ". " + confluentDir + "bash-config"
		edit       = "sed -i /ZOOKEEPER/d " + configure
		format     = `echo 'kafka-storage format -t "$(kafka-storage random-uuid)" -c absent' >>` + configure
		addUser    = "echo 'kafka-storage format --add-scram SCRAM-SHA-256=[name=ops,password=secret] -c a' >>" + configure
		skipChecks = "echo >" + confluentDir + "ensure"
		zooKeeper  = "touch zk.properties; zookeeper-server-start zk.properties"
		rustScript = "/opt/kafka/start.sh"
	)
	script := func(commands ...string) []string {
		return append([]string{"export KAFKA_ADVERTISED_LISTENERS=$ADVERTISED"}, commands...)
	}
	withZooKeeper := script(skipChecks, zooKeeper, run)
	return []moduleStart{
		{name: "java confluent PLAIN", clientPort: "9092", commands: script(run), log: running, mechanism: "PLAIN"},
		{name: "java confluent SCRAM", clientPort: "9092", commands: script(addUser, run), log: running,
			mechanism: "SCRAM-SHA-256"},
		{name: "java deprecated", zooKeeper: "zookeeper:2181", commands: script(skipChecks, run), log: started},
		{name: "java deprecated PLAIN", zooKeeper: embedded, commands: withZooKeeper, log: started, mechanism: "PLAIN"},
		{name: "java deprecated SCRAM", commands: script(edit, addUser, run), log: running, mechanism: "SCRAM-SHA-256"},
		{name: "java deprecated ACLs", zooKeeper: embedded, commands: withZooKeeper, log: started, mechanism: "PLAIN",
			hasACLs: true},
		{name: "python", shell: "sh", zooKeeper: embedded, commands: script(zooKeeper, source, configure, launch),
			log: started},
		{name: "python kraft", shell: "sh", commands: script(edit, format, source, configure, launch), log: serverStarted},
		{name: "node", commands: script(run), ports: []string{"9093"},
			env: []string{"KAFKA_CONFLUENT_SUPPORT_METRICS_ENABLE=false"}},
		{name: "node zookeeper", zooKeeper: embedded, commands: withZooKeeper, ports: []string{"9093", "2181"}},
		{name: "rust apache", clientPort: "9092", log: serverStarted,
			commands: script("unset KAFKA_NODE_ID", "echo "+apacheRun+" >"+rustScript, "chmod 755 "+rustScript, rustScript)},
		{name: "rust confluent", zooKeeper: embedded, commands: []string{zooKeeper, source, configure, launch},
			env: []string{"KAFKA_ADVERTISED_LISTENERS=PLAINTEXT://localhost:9093,BROKER://localhost:9092"},
			log: "Creating new log file",
			exec: "kafka-configs --alter --bootstrap-server 0.0.0.0:9092 --entity-type brokers --entity-name 1 " +
				`--add-config "advertised.listeners=[$ADVERTISED]"`,
			execLog: "Checking need to trigger auto leader balancing"},
	}
}

// environment returns the variables of the container, given the published address of its client port.
func (m moduleStart) environment(published string) []string {
	env := slices.Concat(strings.Fields(moduleEnv), saslEnv[m.mechanism], m.env)
	brokerPort := map[string]string{"9092": "9093", "9093": "9092"}[m.clientPort]
	listeners := "PLAINTEXT://0.0.0.0:" + m.clientPort + ",BROKER://0.0.0.0:" + brokerPort
	protocols := "PLAINTEXT:PLAINTEXT,BROKER:PLAINTEXT"
	if m.mechanism != "" {
		protocols = "PLAINTEXT:SASL_PLAINTEXT,BROKER:SASL_PLAINTEXT"
	}
	if m.hasACLs {
		env = append(env, "KAFKA_AUTHORIZER_CLASS_NAME=kafka.security.authorizer.AclAuthorizer")
		env = append(env, "KAFKA_SUPER_USERS=User:ops")
	}
	if m.zooKeeper != "" {
		env = append(env, "KAFKA_ZOOKEEPER_CONNECT="+m.zooKeeper)
	} else {
		env = append(env, strings.Fields(kraftEnv)...)
		listeners += ",CONTROLLER://0.0.0.0:9094"
		protocols += ",CONTROLLER:PLAINTEXT"
	}
	return append(env, "KAFKA_LISTENERS="+listeners, "KAFKA_LISTENER_SECURITY_PROTOCOL_MAP="+protocols,
		"ADVERTISED=PLAINTEXT://"+published+",BROKER://localhost:"+brokerPort)
}

func testModule(t *testing.T, m moduleStart) {
	const addr = "127.0.0.1:32768"
	m.clientPort = cmp.Or(m.clientPort, "9093")
	c := newContainer(t)
	c.launch(append(env(m.environment(addr)...), "--publish="+addr+":"+m.clientPort,
		"--volume="+write(t, t.TempDir()+"/jaas.conf", scramJAAS)+":"+jaasPath,
		variantImage, cmp.Or(m.shell, "bash"), "-ec", strings.Join(m.commands, "\n"))...)
	awaitStdout := func(pattern string) { awaitSuccess(t, "sh", "-c", `podman logs "$0" | grep -P "$1"`, c.name, pattern) }
	if m.log != "" {
		awaitStdout(m.log)
	}
	for _, port := range m.ports {
		awaitSuccess(t, "bash", "-c", "exec 3</dev/tcp/"+c.ip+"/"+port)
	}
	if m.exec != "" {
		if strings.Contains(c.log(), m.execLog) {
			t.Error("the module would not wait for its command")
		}
		run(t, c.exec("sh", "-c", m.exec)...)
		awaitStdout(m.execLog)
	}
	if m.mechanism != "" {
		logIn(t, "security.protocol=SASL_PLAINTEXT", "sasl.mechanism="+m.mechanism, "sasl.username=ops")
	}

	produce(t, addr)
	consume(t, addr)
	wantContains(t, run(t, pawl, "cluster", "nodes", "--brokers", addr), addr)
	createTopic := []string{pawl, "topic", "create", "other", "--brokers", addr}
	if m.mechanism != "" {
		wantFailure(t, "SASL_AUTHENTICATION_FAILED", append(createTopic, "-X", "sasl.password=wrong")...)
	}
	if m.hasACLs {
		wantFailure(t, "TOPIC_AUTHORIZATION_FAILED", append(createTopic, "-X", "sasl.username=guest")...)
	}
}
