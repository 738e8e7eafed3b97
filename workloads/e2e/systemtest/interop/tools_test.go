//go:build interop

package interop

import (
	"encoding/json"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// TestKafkaTools operates a cluster of three nodes with Apache Kafka's command-line tools.
// TestSecurityTools and TestTransactionTools cover kafka-acls and kafka-transactions.
func TestKafkaTools(t *testing.T) {
	jvm := startToolJVM(t)
	for _, x := range []struct {
		name string
		test func(toolShell, *testcluster.Cluster)
	}{
		{"topics", topicTools}, {"records", recordTools}, {"groups", groupTools}, {"share groups", shareTools}, {"load", loadTools},
		{"reassignment", reassignmentTools}, {"cluster", clusterTools}, {"features", featureTools},
		{"quorum", quorumTools}, {"controller listener", controllerListenerTools}, {"disabled features", disabledFeatureTools},
	} {
		t.Run(x.name, func(t *testing.T) {
			c := testcluster.New(t, binary, 3)
			c.Start()
			x.test(toolShell{t: t, jvm: jvm, bootstrap: "--bootstrap-server " + strings.Join(c.Addrs(), ",")}, c)
		})
	}
}

func topicTools(sh toolShell, _ *testcluster.Cluster) {
	sh.run("topics --create --topic orders --partitions 2 --replication-factor 3 --config retention.ms=60000", "Created topic orders")
	sh.fail("topics --create --topic orders", "already exists")
	sh.run("topics --create --topic placed --replica-assignment 2:1,3:2", "Created")
	sh.await("topics --list", "^orders placed$")
	sh.await("topics --describe --topic placed", "Partition: 0 Leader: 2 Replicas: 2,1 Isr: (2,1|1,2) Elr: LastKnownElr:")
	sh.run("topics --alter --topic orders --partitions 3", "^$")
	sh.await("topics --describe --topic orders", "PartitionCount: 3 ReplicationFactor: 3 Configs: .*retention.ms=60000")
	sh.run("topics --describe --under-replicated-partitions", "^$")
	sh.run("topics --describe --unavailable-partitions", "^$")
	sh.await("topics --describe --at-min-isr-partitions", "^Topic: placed")
	sh.run("topics --delete --topic pla.*", "^$")
	sh.await("topics --list", "^orders$")
}

func recordTools(sh toolShell, c *testcluster.Cluster) {
	c.CreateTopic("orders", 1)
	sh.withStdin("h:1\ta\tone\nh:2\tb\ttwo\nh:3\tc\tthree\n").
		run("console-producer --topic orders --compression-codec zstd --reader-property parse.key=true --reader-property parse.headers=true", "")
	sh.run("console-consumer --topic orders --from-beginning --max-messages 3 --formatter-property print.key=true --formatter-property print.headers=true",
		"h:1 a one h:2 b two h:3 c three Processed a total of 3")
	sh.run("console-consumer --topic orders --partition 0 --offset 2 --max-messages 1", "three Processed")
	sh.run("delete-records --offset-json-file "+sh.file(`{"version":1,"partitions":[{"topic":"orders","partition":0,"offset":1}]}`), "low_watermark: 1")
	for time, want := range map[string]string{
		"latest": "orders:0:3", "earliest": "orders:0:1", "earliest-local": "orders:0:1", "max-timestamp": "orders:0:[12]", "0": "orders:0:1",
		"latest-tiered": "", "earliest-pending-upload": "",
	} {
		sh.run("get-offsets --topic orders --time "+time, "^"+want+"$")
	}
	sh.run("log-dirs --describe --topic-list orders --broker-list 2", regexp.QuoteMeta(`"partition":"orders-0","size":`)+"[1-9]")
}

func groupTools(sh toolShell, c *testcluster.Cluster) {
	c.CreateTopic("orders", 1)
	sh.stoppedAt(`"offset":9`).run("verifiable-producer --topic orders --max-messages 10 --acks -1", "producer_send_success")
	for _, protocol := range []string{"classic", "consumer"} {
		sh.run("verifiable-consumer --topic orders --max-messages 10 --group-id "+protocol+" --group-protocol "+protocol, `"offset":10}\],"success":true`)
		groups := "consumer-groups --group " + protocol
		sh.await(groups+" --describe --state", "Empty 0$")
		sh.run(groups+" --describe --verbose", protocol+` orders 0 \S+ 10 10 0`)
		sh.run(groups+" --describe --members", "has no active members")
		sh.run(groups+" --reset-offsets --topic orders --shift-by -4 --execute", protocol+" orders 0 6")
		sh.run(groups+" --describe", protocol+" orders 0 6 10 4")
		sh.run(groups+" --reset-offsets --all-topics --to-datetime 2020-01-01T00:00:00.000 --dry-run --export", "orders,0,0")
	}
	sh.run("groups --list", "classic Classic consumer")
	sh.run("groups --list --group-type consumer", "PROTOCOL consumer Consumer consumer$")
	sh.run("consumer-groups --list --state Empty --type classic", "classic Classic Empty$")
	sh.run("console-consumer --topic __consumer_offsets --from-beginning --max-messages 4 --formatter org.apache.kafka.tools.consumer.OffsetsMessageFormatter", "Processed a total of 4")
	sh.run("streams-application-reset --application-id classic --input-topics orders", "Done")
	sh.run("consumer-groups --describe --group classic", "classic orders 0 0 10 10")
	sh.run("consumer-groups --delete-offsets --group classic --topic orders", "orders 0 Successful")
	sh.run("consumer-groups --delete --group consumer", "was successful")
}

func loadTools(sh toolShell, c *testcluster.Cluster) {
	c.CreateTopic("load", 3)
	sh.run("producer-perf-test --topic load --num-records 1000 --record-size 100 --throughput -1", "1000 records sent")
	sh.run("consumer-perf-test --topic load --num-records 1000 --timeout 60000", ", 1000, ")
	sh.run("e2e-latency --topic load --num-records 10 --producer-acks all --record-size 100", "Percentiles")
}

func reassignmentTools(sh toolShell, c *testcluster.Cluster) {
	sh.run("topics --create --topic orders --replica-assignment 1:2,2:1", "Created")
	c.AwaitInSync("orders")
	sh.withStdin("a\nb\nc\n").run("console-producer --topic orders", "")
	documents := regexp.MustCompile(`(?m)^\{.*`)
	generated := sh.run("reassign-partitions --generate --broker-list 2,3 --topics-to-move-json-file "+sh.file(`{"version":1,"topics":[{"topic":"orders"}]}`), "Proposed")
	plans := documents.FindAllString(generated, -1)
	proposed, rollback := " --reassignment-json-file "+sh.file(plans[1]), " --reassignment-json-file "+sh.file(plans[0])
	wantMatch(sh.t, "the rollback file", plans[0], regexp.QuoteMeta(c.Nodes[0].Dir))

	sh.run("reassign-partitions --execute --throttle 1000000 --replica-alter-log-dirs-throttle 1000000"+proposed, "Successfully started partition reassignments")
	sh.await("configs --describe --broker 3", "leader.replication.throttled.rate=1000000")
	sh.await("reassign-partitions --verify"+proposed, "orders-0 is completed.*orders-1 is completed.*Clearing topic-level throttles")
	sh.await("configs --describe --broker 3", "are:$")
	sh.await("topics --describe --topic orders", "Replicas: (2,3|3,2) .* Replicas: (2,3|3,2) ")

	sh.run("reassign-partitions --execute"+rollback, "Successfully started moving log directory")
	sh.await("reassign-partitions --verify"+rollback, "orders-0 is completed.*orders-1 is completed.*completed successfully.*Clearing")
	sh.await("reassign-partitions --list", "No partition reassignments")
	sh.await("leader-election --election-type preferred --all-topic-partitions", "")
	sh.await("topics --describe --topic orders", "Leader: 1 Replicas: 1,2 .* Leader: 2 Replicas: 2,1 ")
	if values := testcluster.Values(c.Read("orders")...); len(values) != 3 {
		sh.t.Errorf("got records %v, want three", values)
	}

	// At this throttle the next reassignment would take hours.
	sh.run("topics --create --topic large --replica-assignment 1:2", "Created")
	sh.run("producer-perf-test --topic large --num-records 200 --record-size 100000 --throughput -1", "200 records sent")
	stuck := " --reassignment-json-file " + sh.file(`{"version":1,"partitions":[{"topic":"large","partition":0,"replicas":[1,3]}]}`)
	sh.run("reassign-partitions --execute --throttle 1000"+stuck, "Successfully started")
	sh.await("reassign-partitions --list", "large-0: replicas: .* adding: 3. removing: 2.")
	sh.await("reassign-partitions --cancel"+stuck, "Successfully cancelled.*Clearing")
	sh.await("topics --describe --topic large", "Leader: 1 Replicas: 1,2 ")
}

// TestLogDirTools moves a replica between the two data directories of a node.
func TestLogDirTools(t *testing.T) {
	c := testcluster.New(t, binary, 1)
	n := c.Nodes[0]
	n.MoreDirs = []string{t.TempDir()}
	c.Start()
	c.CreateTopic("orders", 1)
	sh := toolShell{t: t, jvm: startToolJVM(t), bootstrap: "--bootstrap-server " + n.Addr}
	sh.run("producer-perf-test --topic orders --num-records 200 --record-size 100000 --throughput -1", "200 records sent")
	plan := func(dir string) string {
		return " --reassignment-json-file " + sh.file(fmt.Sprintf(`{"version":1,"partitions":[{"topic":"orders","partition":0,"replicas":[1],"log_dirs":[%q]}]}`, dir))
	}
	// awaitReplica waits until kafka-log-dirs shows the replica, or its copy, in a directory.
	awaitReplica := func(dir string, future bool) {
		testcluster.Await(t, func() error {
			output := sh.run("log-dirs --describe --topic-list orders", `"brokers"`)
			var report struct {
				Brokers []struct {
					LogDirs []struct {
						LogDir     string
						Partitions []struct{ IsFuture bool }
					}
				}
			}
			check(t, json.Unmarshal([]byte(output[strings.Index(output, "{"):]), &report))
			for _, d := range report.Brokers[0].LogDirs {
				if d.LogDir == dir && len(d.Partitions) == 1 && d.Partitions[0].IsFuture == future {
					return nil
				}
			}
			return fmt.Errorf("%s has no replica with isFuture=%t", dir, future)
		})
	}
	sh.run("reassign-partitions --execute"+plan(n.Dir), "Successfully started")
	awaitReplica(n.Dir, false)

	// At this throttle the move would take hours.
	move := plan(n.MoreDirs[0])
	sh.run("reassign-partitions --execute --replica-alter-log-dirs-throttle 1000"+move, "Successfully started moving log directory")
	awaitReplica(n.MoreDirs[0], true)
	sh.run("reassign-partitions --verify"+move, "Reassignment of replica orders-0-1 is still in progress")
	sh.run("reassign-partitions --execute --additional --replica-alter-log-dirs-throttle 1000000000"+move, "throttle limit was set to 1000000000")
	sh.await("reassign-partitions --verify"+move, "orders-0-1 completed successfully.*Clearing broker-level throttles")
	sh.await("configs --describe --broker 1", "are:$")
	awaitReplica(n.MoreDirs[0], false)
	if got := len(c.Read("orders")[0].Records); got != 200 {
		t.Errorf("got %d records, want 200", got)
	}
	c.StopAndCheck()
}

func clusterTools(sh toolShell, c *testcluster.Cluster) {
	sh.run("cluster cluster-id $bootstrap", `^Cluster ID: \S{22}$`)
	sh.await("broker-api-versions", `id: 3 .* ApiVersions\(18\): 0 to 5 \[usable: 5\]`)
	sh.run("client-metrics --list", "^$")
	sh.fail("client-metrics --alter --name all --metrics org.apache.kafka.producer.", "collects no client metrics")

	sh.fail("cluster unregister $bootstrap --id 3", "still running")
	c.Nodes[2].Stop()
	sh.await("cluster list-endpoints $bootstrap --include-fenced-brokers", `3 127.0.0.1 \d+ null fenced broker`)
	sh.run("cluster unregister $bootstrap --id 3", "no longer registered")
}

func featureTools(sh toolShell, _ *testcluster.Cluster) {
	level := strconv.Itoa(int(metadata.NewestLevel))
	sh.await("features describe", `metadata.version SupportedMinVersion: 4.4-IV2 SupportedMaxVersion: 4.4-IV2 FinalizedVersionLevel: 4.4-IV2 .* pawl.version .* FinalizedVersionLevel: `+level)
	sh.run("features upgrade --feature pawl.version="+level+" --feature group.version=1 --feature metadata.version=33", "group.version was upgraded to 1")
	sh.fail("features upgrade --feature pawl.version=99 --dry-run", "supports at most level")
	sh.run("features upgrade --release-version 4.4", "share.version was upgraded to 2")
	sh.fail("features downgrade --feature pawl.version=5", "cannot be downgraded")
	sh.fail("features disable --feature group.version", "supports only level 1")
}

// quorumTools removes and adds each voter in turn, so one of them is the leader.
func quorumTools(sh toolShell, c *testcluster.Cluster) {
	for i, n := range c.Nodes {
		if i == 1 {
			sh = sh.withBootstrap("--bootstrap-controller " + c.Nodes[0].PeerAddr)
		}
		status := sh.await("metadata-quorum describe --status", `CurrentVoters: \[.*"id": 1.*"id": 2.*"id": 3.*CurrentObservers: \[\]`)
		directory := regexp.MustCompile(fmt.Sprintf(`"id": %d, "directoryId": "(.{22})"`, n.ID)).FindStringSubmatch(status)[1]
		sh.run(fmt.Sprintf("metadata-quorum remove-controller --controller-id %d --controller-directory-id %s", n.ID, directory), "Removed")
		sh.await("metadata-quorum describe --replication", fmt.Sprintf(`%d %s \d+ \d+ \d+ \d+ Observer`, n.ID, directory))
		config := writeProperties(sh.t, fmt.Sprint("node.id=", n.ID), "process.roles=broker,controller", "log.dirs="+n.Dir,
			"controller.listener.names=CONTROLLER", "listeners=PLAINTEXT://"+n.Addr+",CONTROLLER://"+n.PeerAddr)
		sh.run("metadata-quorum --command-config "+config+" add-controller", "Added controller .* "+directory)
	}
	sh.await("metadata-quorum describe --replication --human-readable", "Leader .* Follower .* Follower$")
}

func controllerListenerTools(sh toolShell, c *testcluster.Cluster) {
	sh.withBootstrap("--bootstrap-controller "+c.Nodes[0].Addr).fail("cluster cluster-id $bootstrap", "MismatchedEndpointType")
	sh = sh.withBootstrap("--bootstrap-controller " + c.Nodes[0].PeerAddr)
	sh.run("cluster cluster-id $bootstrap", `^Cluster ID: \S{22}$`)
	sh.await("cluster list-endpoints $bootstrap", strings.Replace(c.Nodes[2].PeerAddr, ":", " ", 1)+" null controller")
	sh.await("features describe", "FinalizedVersionLevel: 4.4-IV2")
	sh.run("features upgrade --feature kraft.version=1", "upgraded to 1")
	sh.run("configs --alter --broker-defaults --add-config log.retention.ms=60000", "Completed")
	sh.await("configs --describe --broker-defaults", "log.retention.ms=60000")
	sh.await("configs --describe --all --broker 2", "node.id=2")
	sh.run("reassign-partitions --list", "No partition reassignments")
	sh.fail("acls --list", "SecurityDisabled")
}

func disabledFeatureTools(sh toolShell, _ *testcluster.Cluster) {
	sh.run("streams-groups --list", "^$")
	sh.fail("delegation-tokens --describe --command-config "+sh.file(""), "UnsupportedByAuthentication")
}
