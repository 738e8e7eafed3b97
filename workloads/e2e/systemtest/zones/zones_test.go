//go:build unix

package zones

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

const topic = "orders"

// Nodes 1 and 4 are in the zone that fails.
var placement = [][]int32{{1, 2, 3}, {2, 3, 4}, {2, 1, 4}, {4, 1, 5}, {5, 3, 2}}

// The test compares which partitions stay stopped. It only logs the durations, which depend on the machine.
func TestSimulatedOutageMatchesRealProcesses(t *testing.T) {
	c := startCluster(t)
	simulated := simulate(t, c.MustRun("cluster", "scenario"))
	event := simulated.Scenario.Events[0]
	staysStopped := make([]bool, len(placement))
	var producers []*kgo.Client
	for i, p := range simulated.Scenario.Partitions {
		if fmt.Sprint(p.Replicas) != fmt.Sprint(placement[i]) {
			t.Fatalf("partition %d was simulated on %v, want %v", i, p.Replicas, placement[i])
		}
		staysStopped[i] = len(p.Outages) > 0 && p.Outages[0].End >= event.End
		producers = append(producers, newProducer(t, c, i))
	}

	// Like a machine without power, a paused process is silent and does not close its connections.
	c.AwaitInSync(topic)
	zone := []*testcluster.Node{c.Nodes[0], c.Nodes[3]}
	for _, n := range zone {
		n.Pause()
	}
	start := time.Now()
	waits := make([]chan time.Duration, len(placement))
	time.Sleep(100 * time.Millisecond) // a signal takes a moment to stop all threads
	for i, producer := range producers {
		waits[i] = make(chan time.Duration, 1)
		producer.Produce(t.Context(), record(i, "during"), func(_ *kgo.Record, err error) {
			if err == nil {
				waits[i] <- time.Since(start)
			}
		})
	}
	awaitAck := func(i int) {
		testcluster.Await(t, func() error {
			if len(waits[i]) == 0 {
				return fmt.Errorf("partition %d has not resumed, unlike in the simulator", i)
			}
			return nil
		})
	}
	for i, stopped := range staysStopped {
		if !stopped {
			awaitAck(i)
		}
	}
	time.Sleep(event.End - event.Start - time.Since(start))
	for i, stopped := range staysStopped {
		if stopped && len(waits[i]) > 0 {
			t.Errorf("partition %d has resumed without the zone, unlike in the simulator", i)
		}
	}

	for _, n := range zone {
		n.Kill()
		n.Launch()
	}
	for i, p := range simulated.Scenario.Partitions {
		awaitAck(i)
		t.Logf("replicas %v: stopped for %.1f s simulated, %.1f s real", p.Replicas, p.Stopped.Seconds(), (<-waits[i]).Seconds())
	}
	c.AwaitInSync(topic)
	for i, log := range c.Read(topic) {
		if got := fmt.Sprint(testcluster.Values(log)); got != "[before during]" || simulated.Lost > 0 {
			t.Errorf("partition %d holds %s, and the simulator lost %d records", i, got, simulated.Lost)
		}
	}
}

func startCluster(t *testing.T) *testcluster.Cluster {
	c := testcluster.New(t, testcluster.Build(t, "."), 3)
	for i, rack := range []string{"a", "b", "c"} {
		c.Nodes[i].Settings = append(c.Nodes[i].Settings, "broker.rack="+rack)
	}
	c.Start()
	c.Join(c.Nodes[:3], "broker.rack=a", "process.roles=broker")
	c.Join(c.Nodes[:3], "broker.rack=b", "process.roles=broker")

	created := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}
	created.Configs = []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("2")}}
	for i, replicas := range placement {
		created.ReplicaAssignment = append(created.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicas})
	}
	req, client := kmsg.NewPtrCreateTopicsRequest(), c.Client()
	req.Topics = append(req.Topics, created)
	testcluster.Await(t, func() error {
		resp, err := req.RequestWith(t.Context(), client)
		if err != nil || resp.Topics[0].ErrorCode == kerr.TopicAlreadyExists.Code {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
	})
	c.AwaitInSync(topic)
	return c
}

func simulate(t *testing.T, scenario string) sim.Measurements {
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte(scenario), 0o644); err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	var result struct{ Measurements sim.Measurements }
	status := cli.Main([]string{"run", "--scenario", file, "--json"}, &out, &out)
	if err := json.Unmarshal(out.Bytes(), &result); status != 0 || err != nil {
		t.Fatalf("exit status %d, %v: %s\n%s", status, err, &out, scenario)
	}
	return result.Measurements
}

// newProducer returns a connected producer whose timeouts are close to those of the simulated one.
func newProducer(t *testing.T, c *testcluster.Cluster, partition int) *kgo.Client {
	const backoff = 100 * time.Millisecond
	client := c.Client(kgo.ProduceRequestTimeout(500*time.Millisecond), kgo.RequestTimeoutOverhead(time.Second),
		kgo.MetadataMinAge(backoff), kgo.RetryBackoffFn(func(int) time.Duration { return backoff }),
		kgo.RecordDeliveryTimeout(testcluster.Timeout), kgo.UnknownTopicRetries(-1))
	if err := client.ProduceSync(t.Context(), record(partition, "before")).FirstErr(); err != nil {
		t.Fatal(err)
	}
	return client
}

func record(partition int, value string) *kgo.Record {
	return &kgo.Record{Topic: topic, Partition: int32(partition), Value: []byte(value)}
}
