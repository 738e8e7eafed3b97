//go:build containers && linux

package containers

import (
	"context"
	"errors"
	"fmt"
	"os"
	"regexp"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const (
	liveTopic    = "live"
	backlogTopic = "backlog" // two partitions have more records than the threshold of consumer-lag, and only the first grows
	archiveTopic = "archive" // is in the object store, and node 1 leads all of it
	jobsTopic    = "jobs"    // gets one record at a time, and node 1 leads it
	scratchTopic = "scratch"

	// peerStall makes a node's metadata stale, but is shorter than its session and than the clients' timeouts.
	peerStall = 7 * time.Second
)

// healthyRun is a cluster with the clients of habits.
type healthyRun struct {
	*cluster
	t        *testing.T
	client   *kgo.Client
	ledger   ledger
	running  sync.WaitGroup
	failures sync.Map // the messages so far
}

// Clients that resemble a fault, but are healthy, meet none of the remedies in docs/reference/remedies.md.
func TestHealthyClients(t *testing.T) {
	for _, secured := range []bool{false, true} {
		t.Run(fmt.Sprint("secured=", secured), func(t *testing.T) {
			if secured {
				long(t)
			}
			r := startLikeChart(t, secured)
			r.configureShareGroups()
			r.createTopics()
			r.workUndisturbed()
			if !testing.Short() {
				r.stallPeers()
				r.restartInTurn()
			}
		})
	}
}

// fail reports each message once, and none that the end of the test causes. Any goroutine may call it.
func (r *healthyRun) fail(format string, args ...any) {
	message := fmt.Sprintf(format, args...)
	_, repeated := r.failures.LoadOrStore(message, nil)
	if !repeated && r.t.Context().Err() == nil {
		r.t.Error(message)
	}
}

func (r *healthyRun) check(client string, err error) {
	if err != nil {
		r.fail("%s: %v", client, err)
	}
}

// startLikeChart starts three nodes with the chart's memory limit and numeric settings, and an object store. Their files
// are in memory, and they get the CPUs before the clients do, so that other work on the machine is no fault.
func startLikeChart(t *testing.T, secured bool) *healthyRun {
	manifest, err := os.ReadFile(source + "/deploy/statefulset.yaml")
	must(t, err)
	limit := regexp.MustCompile(`limits:\s+memory: (\d+[MG])i`).FindSubmatch(manifest)[1]
	dir, err := os.MkdirTemp("/dev/shm", "")
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	must(t, os.Chmod(dir, 0o777))
	flags := append(env("PAWL_REMOTE_LOG_STORAGE_SYSTEM_ENABLE=true", "PAWL_REMOTE_URL=file:///objects",
		"PAWL_REMOTE_LOG_MANAGER_TASK_INTERVAL_MS=500", "PAWL_LOG_RETENTION_CHECK_INTERVAL_MS=500"),
		"--cgroup-parent=/", "--cpu-shares=65536",
		"--memory="+string(limit), "--memory-swap="+string(limit), "--volume="+dir+"/objects:/objects")
	for _, setting := range regexp.MustCompile(`name: (PAWL_\w+)\s+value: "(\d+)"`).FindAllStringSubmatch(string(manifest), -1) {
		flags = append(flags, env(setting[1]+"="+setting[2])...)
	}
	r := &healthyRun{cluster: newCluster(t, 3, flags...), t: t, ledger: ledger{byClient: map[string]deliveries{}}}
	t.Cleanup(r.running.Wait)
	r.volumePrefix = dir + "/"
	for _, node := range r.containers {
		run(t, "mkdir", "-p", "-m", "777", dir+"/objects", r.volumePrefix+node.name)
	}
	if secured {
		r.secure(t)
	}
	r.start()
	r.client = r.Client()
	return r
}

func (r *healthyRun) createTopics() {
	r.CreateTopic(liveTopic, 3)
	r.CreateTopic(scratchTopic, 1)
	r.CreateTopic(backlogTopic, 128)
	r.write(backlogTopic, 2, 150_000, 1)
	r.createOnFirstNode(jobsTopic, 1)
	r.createArchive(archiveTopic, 48, 80)
	// The first lookup creates the groups' topic, and fails meanwhile.
	testcluster.Await(r.t, func() error { return kadm.NewClient(r.client).FindGroupCoordinators(r.t.Context(), "any").Error() })
}

func (r *healthyRun) configureShareGroups() {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	for _, h := range habits() {
		if h.role == shares {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{
				ResourceType: kmsg.ConfigResourceTypeGroupConfig, ResourceName: h.name,
				Configs: []kmsg.IncrementalAlterConfigsRequestResourceConfig{
					{Name: "share.auto.offset.reset", Value: new("earliest")}, {Name: "share.record.lock.duration.ms", Value: new("60000")},
				},
			})
		}
	}
	resp, err := req.RequestWith(r.t.Context(), r.client)
	must(r.t, err)
	for _, resource := range resp.Resources {
		must(r.t, kerr.ErrorForCode(resource.ErrorCode))
	}
}

func (r *healthyRun) createOnFirstNode(name string, partitions int32, configs ...kmsg.CreateTopicsRequestTopicConfig) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1, Configs: configs}
	for p := range partitions {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: []int32{1, 2, 3}})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(r.t.Context(), r.client)
	must(r.t, err)
	must(r.t, kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	r.AwaitInSync(name)
}

// createArchive writes records of 100 kB to each partition, and waits until most are only in the object store.
func (r *healthyRun) createArchive(name string, partitions int32, records int) {
	r.createOnFirstNode(name, partitions, []kmsg.CreateTopicsRequestTopicConfig{
		{Name: "remote.storage.enable", Value: new("true")},
		{Name: "segment.bytes", Value: new("7900000")},
		{Name: "local.retention.bytes", Value: new("1")},
	}...)
	r.write(name, partitions, records, 100_000)
	testcluster.Await(r.t, func() error {
		starts, err := kadm.NewClient(r.client).ListLocalLogStartOffsets(r.t.Context(), name)
		for p := range partitions {
			if start := starts[name][p].Offset; start < int64(records)*3/4 {
				return fmt.Errorf("the local log of %s/%d starts at %d: %v", name, p, start, err)
			}
		}
		return nil
	})
}

// write adds count records to each of a topic's first partitions.
func (r *healthyRun) write(topic string, partitions int32, count, valueBytes int) {
	value := make([]byte, valueBytes)
	for p := range partitions {
		records := make([]*kgo.Record, count)
		for i := range records {
			records[i] = &kgo.Record{Topic: topic, Partition: p, Value: value}
		}
		must(r.t, r.client.ProduceSync(r.t.Context(), records...).FirstErr())
	}
}

func (r *healthyRun) workUndisturbed() {
	testcluster.Await(r.t, r.noFindings)
	before := r.remedies()
	ctx, stopMonitor := context.WithCancel(r.t.Context())
	defer stopMonitor()
	var monitor sync.WaitGroup
	monitor.Go(func() { r.monitor(ctx) })
	r.running.Go(monitor.Wait)

	const bin = "../../../../bin"
	compilers := "-XX:TieredStopAtLevel=1"
	if r.tls != nil {
		compilers = "-XX:TieredStopAtLevel=4" // only the last uses the CPU's instructions for AES
	}
	r.startProgram(java, "java", "-Xmx1g", compilers, "-XX:+UseSerialGC", "-Xlog:disable",
		"-cp", bin+"/kafka/*", "testdata/healthy/Clients.java")
	r.startProgram(librdkafka, bin+"/outages/venv/bin/python", "testdata/healthy/clients.py")
	for _, h := range habits() {
		if h.library == franzGo {
			r.startFranz(h)
		}
	}
	r.giveJob()
	r.visit()
	r.awaitFinishedGroup()
	r.verify("without faults", func(habit) bool { return false })
	r.awaitQuiet()

	stopMonitor()
	monitor.Wait()
	for _, line := range r.remedies() {
		if !slices.Contains(before, line) {
			r.fail("%s", line)
		}
	}
}

// stallPeers stops nodes 2 and 3 while each worker has a job from node 1. The other share consumers acknowledge during
// the stall, which cannot be stored, so they may get those records again.
func (r *healthyRun) stallPeers() {
	peers := []string{r.containers[1].state("Pid"), r.containers[2].state("Pid")}
	r.giveJob()
	run(r.t, "sh", "-ec", `kill -STOP "$@"; sleep "$0"; kill -CONT "$@"`, fmt.Sprint(peerStall.Seconds()), peers[0], peers[1])
	r.verify("after a stall", func(h habit) bool { return h.role == shares && h.topic != jobsTopic })
}

// restartInTurn replaces each node. As in Kafka, the locks of share consumers end with a leadership.
func (r *healthyRun) restartInTurn() {
	for i, node := range r.containers {
		testcluster.Await(r.t, func() error {
			_, err := r.get(node, "/safe-to-restart")
			return err
		})
		node.stop()
		node.remove()
		r.launch(i)
		node.awaitLog(readyLine)
		r.AwaitInSync()
	}
	r.verify("after a rolling restart", func(h habit) bool { return h.role == shares })
	r.awaitQuiet()
}

// awaitQuiet requires that health soon has no findings. The test goes on if it has.
func (r *healthyRun) awaitQuiet() {
	err := r.noFindings()
	for deadline := time.Now().Add(time.Minute); err != nil && time.Now().Before(deadline); err = r.noFindings() {
		time.Sleep(time.Second)
	}
	r.check("for a minute", err)
}

// giveJob waits until each worker has taken a new job, and so has finished the one before.
func (r *healthyRun) giveJob() {
	r.write(jobsTopic, 1, 1, 1)
	r.awaitDeliveries(jobsTopic)
}

// awaitDeliveries waits until a topic's consumers have the records that it has now.
func (r *healthyRun) awaitDeliveries(topic string) {
	var ends kadm.ListedOffsets
	testcluster.Await(r.t, func() (err error) {
		ends, err = kadm.NewClient(r.client).ListEndOffsets(r.t.Context(), topic)
		return errors.Join(err, ends.Error())
	})
	for _, h := range habits() {
		if h.topic == topic && h.role != produces {
			testcluster.Await(r.t, func() error { return r.ledger.of(h.name).cover(h, ends[topic]) })
		}
	}
}

// verify requires that all clients work, and that no record was lost or repeated.
func (r *healthyRun) verify(phase string, mayRepeat func(habit) bool) {
	for _, h := range habits() {
		earlier := 0
		if h.role == produces {
			earlier = len(r.ledger.of(h.name))
		}
		testcluster.Await(r.t, func() error {
			if len(r.ledger.of(h.name)) == earlier {
				return fmt.Errorf("%s, %s makes no progress", phase, h.name)
			}
			return nil
		})
	}
	r.giveJob()
	for _, topic := range []string{liveTopic, backlogTopic, archiveTopic} {
		r.awaitDeliveries(topic)
	}
	for _, h := range habits() {
		if h.role == produces {
			r.verifyWrites(phase, h)
		} else if count := r.ledger.of(h.name).repeats(); count > 0 && !mayRepeat(h) {
			r.fail("%s, %s has had %d repeated deliveries", phase, h.name, count)
		}
	}
	r.t.Logf("checked the clients %s", phase)
}

func (r *healthyRun) verifyWrites(phase string, producer habit) {
	acknowledged, stored := len(r.ledger.of(producer.name)), map[string]int{}
	for _, log := range r.Read(producer.topic) {
		for _, record := range log.Records {
			stored[string(record.Key)]++
		}
	}
	for i := range acknowledged {
		if key := fmt.Sprint(producer.name, "-", i); stored[key] != 1 {
			r.fail("%s, the log has %s %d times", phase, key, stored[key])
		}
	}
}
