package broker_test

import (
	"encoding/hex"
	"errors"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/straylogs"
	"github.com/pawlbroker/pawl/storage/job"
)

func TestNodeThatMissedManyDeletionsFreesTheirLogs(t *testing.T) {
	w := newTestCluster(t, 1, 3, withStaticSetting(t, 1, metadata.TrashRetentionConfig, "0"))
	w.ready()
	controller, late := w.nodes[1], w.nodes[3]
	for _, name := range []string{"deleted", "kept"} {
		controller.create(name, 1)
		w.produce(name, 0)
	}
	late.kill()
	w.nodes[2].kill()
	controller.roundTrip(wire.Request{Body: &kmsg.DeleteTopicsRequest{Version: 5, TopicNames: []string{"deleted"}, TimeoutMillis: 10_000}})
	for round := range metadata.MaxDeleted / 1000 {
		create := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 10_000}
		remove := &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 10_000}
		for i := range 1000 {
			name := fmt.Sprint("temporary-", round, "-", i)
			create.Topics = append(create.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: 1, ReplicationFactor: 1})
			remove.TopicNames = append(remove.TopicNames, name)
		}
		controller.roundTrip(wire.Request{Body: create})
		controller.roundTrip(wire.Request{Body: remove})
	}
	late.start()
	w.ready()
	send := func(logs ...straylogs.Log) ([]straylogs.Log, error) {
		req := straylogs.Request(logs...)
		req.Version = 2
		return straylogs.Remaining(late.roundTrip(wire.Request{Body: req}).Body.(*kmsg.AlterReplicaLogDirsResponse))
	}
	strays, err := send()
	if len(strays) != 1 {
		t.Fatalf("the node lists %v: %v", strays, err)
	}

	deletions := 0
	w.onJob = func(j job.Job) {
		if _, ok := j.(job.Delete); ok {
			deletions++
		}
	}
	kept, _ := late.node.Image().Topic("kept")
	for id, want := range map[string]error{hex.EncodeToString(kept.ID[:]): kerr.ReplicaNotAvailable, "kept": kerr.InvalidRequest} {
		if _, err := send(straylogs.Log{TopicID: id}); !errors.Is(err, want) {
			t.Errorf("purging %s: got %v, want %v", id, err, want)
		}
	}
	if deletions != 0 {
		t.Fatal("a log was deleted that no valid request named")
	}
	if remaining, err := send(strays...); err != nil || len(remaining) > 0 {
		t.Errorf("%v remain: %v", remaining, err)
	}
	w.until("the log is deleted", func() bool { return deletions == 1 })
	w.produce("kept", 0)
	late.kill()
	late.start()
	w.ready()
	if got := late.node.Sample(telemetry.Summary).StrayLogs; len(got) > 0 {
		t.Errorf("after a restart, the node has %v", got)
	}
}
