package prediction

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// shortWindows makes the predictors 600 times as fast.
var shortWindows = []string{"pawl.monitor.interval.ms=100", "pawl.predict.window.ms=100"}

type alert struct {
	Kind, State, Cause, NextStep string
	Node                         int32
	Evidence                     []string
}

// firing returns a node's firing alert of a kind, or nil.
func firing(t *testing.T, c *testcluster.Cluster, node *testcluster.Node, kind string) *alert {
	t.Helper()
	var list struct{ Alerts []alert }
	if err := json.Unmarshal([]byte(c.MustRun("cluster", "alerts", "--json")), &list); err != nil {
		t.Fatal(err)
	}
	for _, a := range list.Alerts {
		if a.Kind == kind && a.Node == node.ID && a.State == "firing" {
			return &a
		}
	}
	return nil
}

// producer returns a function that writes one record to partition 0 of a topic.
func producer(t *testing.T, c *testcluster.Cluster, topic string) func(bytes int64) {
	client := c.Client(kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RecordDeliveryTimeout(testcluster.Timeout))
	return func(bytes int64) {
		t.Helper()
		if err := client.ProduceSync(t.Context(), &kgo.Record{Topic: topic, Value: make([]byte, bytes)}).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
}

func TestFillingDisk(t *testing.T) {
	const budgetBytes, recordBytes = 64 << 20, 256 << 10
	// The long horizon makes the warning independent of this machine's speed.
	c := testcluster.New(t, testcluster.Build(t, "."), 1, append(shortWindows,
		fmt.Sprint("pawl.disk.max.bytes=", budgetBytes), "pawl.alert.rules=disk-filling.threshold=10000,*.keep=0s")...)
	c.Start()
	c.CreateTopic("events", 1, "segment.bytes=1048576")
	node, produce, written := c.Nodes[0], producer(t, c, "events"), 0

	var warning *alert
	testcluster.Await(t, func() error {
		if written += recordBytes; written > budgetBytes*2/3 {
			t.Fatal("two thirds of the disk are used, and there is no warning")
		}
		produce(recordBytes)
		if warning = firing(t, c, node, "disk-filling"); warning == nil {
			return errors.New("no warning")
		}
		return nil
	})
	t.Logf("after %d of %d MiB: %s %q", written>>20, budgetBytes>>20, warning.Cause, warning.Evidence)
	if !slices.Contains(warning.Evidence, "fastest growing topic: events") {
		t.Error("the evidence does not name the topic")
	}

	c.MustRun("topic", "config", "events", "--set", "retention.bytes=4194304")
	testcluster.Await(t, func() error {
		produce(recordBytes)
		if a := firing(t, c, node, "disk-filling"); a != nil {
			return fmt.Errorf("retention does not end the warning: %+v", a)
		}
		return nil
	})
	c.StopAndCheck()
}
