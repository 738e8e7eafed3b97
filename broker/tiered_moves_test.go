package broker_test

import (
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	planner "github.com/pawlbroker/pawl/broker/controller/balance"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/simstore"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// longLocalRetention lets new replicas skip uploaded records, and expires none.
const longLocalRetention = "local.retention.bytes=1000000"

// tieredCluster has five nodes. Nodes 1 to 3 have all records of the tiered topic "t", most of which are uploaded.
type tieredCluster struct{ *testCluster }

// newTieredCluster returns a cluster that lets new replicas skip uploaded records.
func newTieredCluster(t *testing.T, settings ...string) tieredCluster {
	return newTieredClusterWith(t, []metadata.Config{{Name: "follower.fetch.last.tiered.offset.enable", Value: "true"}}, settings...)
}

func newTieredClusterWith(t *testing.T, static []metadata.Config, settings ...string) tieredCluster {
	w := tieredCluster{newTestCluster(t, 3, 5, func(cfg *broker.Config) {
		var err error
		if cfg.Broker, err = metadata.NewBrokerConfig(append([]metadata.Config{
			{Name: "min.insync.replicas", Value: "2"}, {Name: "log.retention.check.interval.ms", Value: "500"},
			{Name: "remote.log.storage.system.enable", Value: "true"}, {Name: "pawl.remote.url", Value: "file:///unused"},
		}, static...)); err != nil {
			t.Fatal(err)
		}
	})}
	w.ready()
	w.controller().create("t", 1)
	w.move(1, 2, 3)
	configure(w.testCluster, "t", append(settings, "remote.storage.enable=true", "segment.bytes=600")...)
	w.fill()
	return w
}

func (w tieredCluster) fill() {
	for range 30 {
		w.produce("t", 0)
	}
	elapse(w.testCluster, time.Second)
}

func (w tieredCluster) image() metadata.Image { return w.controller().node.Image() }

func (w tieredCluster) partition() *metadata.Partition {
	t, _ := w.image().Topic("t")
	p, _ := w.image().Partition(t.ID, 0)
	return p
}

func (w tieredCluster) reassign(replicas ...int32) {
	w.controller().roundTrip(wire.Request{Body: &kmsg.AlterPartitionAssignmentsRequest{Topics: []kmsg.AlterPartitionAssignmentsRequestTopic{{
		Topic: "t", Partitions: []kmsg.AlterPartitionAssignmentsRequestTopicPartition{{Replicas: replicas}},
	}}}})
}

func (w tieredCluster) awaitSettled() {
	w.t.Helper()
	w.until("all replicas are in sync", func() bool { p := w.partition(); return !p.Reassigning() && len(p.ISR) == len(p.Replicas) })
	elapse(w.testCluster, 3*time.Second)
}

func (w tieredCluster) move(replicas ...int32) {
	w.t.Helper()
	w.reassign(replicas...)
	w.awaitSettled()
}

// lead makes the first of the current replicas the leader.
func (w tieredCluster) lead(replicas ...int32) {
	w.t.Helper()
	w.reassign(replicas...)
	w.controller().roundTrip(wire.Request{Body: &kmsg.ElectLeadersRequest{}})
	w.until("the leader changes", func() bool { return int32(w.partition().Leader) == replicas[0] })
	elapse(w.testCluster, 10*time.Second)
}

func (w tieredCluster) localStart(node metadata.NodeID) record.Offset {
	g, ok := w.nodes[node].node.Table().Summary(storage.LogID{Topic: w.partition().Topic})
	if !ok {
		return -1
	}
	return g.View.Start()
}

// wantComplete checks which nodes have the first record on disk.
func (w tieredCluster) wantComplete(want ...metadata.NodeID) {
	w.t.Helper()
	for _, n := range w.list() {
		if start := w.localStart(n.id); (start == 0) != slices.Contains(want, n.id) {
			w.t.Fatalf("node %d starts at %d, but the complete replicas should be %v", n.id, start, want)
		}
	}
}

func (w tieredCluster) failStore() {
	w.store.Faults = simstore.Faults{OutageUntil: math.MaxInt64, OutageErr: objstore.ErrUnavailable}
}

func (w tieredCluster) loseObjects() {
	for _, key := range w.store.Keys() {
		if strings.HasPrefix(key, remotelog.Prefix) {
			w.store.Set(key, nil)
		}
	}
}

// disableTiering returns the controller's error message, or "".
func (w tieredCluster) disableTiering() string {
	req := setConfigs(kmsg.ConfigResourceTypeTopic, "t", "remote.storage.enable=false", "remote.log.delete.on.disable=true")
	if r := w.controller().roundTrip(wire.Request{Body: req}).Body.(*kmsg.IncrementalAlterConfigsResponse).Resources[0]; r.ErrorCode != 0 {
		return *r.ErrorMessage
	}
	elapse(w.testCluster, 3*time.Second)
	return ""
}

func (w tieredCluster) replaceDisk(node metadata.NodeID) {
	w.nodes[node].kill()
	w.nodes[node].disk = simdisk.New()
	elapse(w.testCluster, 20*time.Second)
	w.nodes[node].start()
	w.ready()
	w.awaitSettled()
}

// A listing does not show that an object is corrupt, so the copies on disk may be the only good ones.
func TestNewReplicasKeepTheLocalRetentionByDefault(t *testing.T) {
	w := newTieredClusterWith(t, nil, longLocalRetention)
	w.move(4, 2, 3)
	w.wantComplete(2, 3, 4)
	w.replaceDisk(2)
	w.lead(2, 3, 4)
	w.wantComplete(2, 3, 4)
}

func TestMoveWaitsUntilATargetCanUseTheStore(t *testing.T) {
	w := newTieredClusterWith(t, nil, "local.retention.bytes=0", "min.insync.replicas=1")
	withStore := w.options
	restart := func(options ...func(*broker.Config)) {
		w.nodes[4].kill()
		w.options = options
		w.nodes[4].start()
		w.ready()
	}
	wantWaiting := func() {
		t.Helper()
		w.reassign(4)
		elapse(w.testCluster, 30*time.Second)
		if p := w.partition(); p.Leader == 4 || !strings.Contains(planner.BlockedReason(w.image(), p, p.Replicas[:1]), "node 4 cannot use the object store") {
			t.Fatalf("%v does not wait for the store", p)
		}
	}
	restart()
	w.until("node 4 reports that it has no store", func() bool { return w.image().LacksStore(w.partition(), 4) })
	wantWaiting()
	w.move() // cancels
	wantWaiting()
	w.move(4, 5)
	wantWaiting()
	restart(withStore...)
	w.awaitSettled()
}

func TestNewReplicasCopyRecordsWhoseObjectsAreNotSeen(t *testing.T) {
	for name, fault := range map[string]func(tieredCluster){"outage": tieredCluster.failStore, "lost objects": tieredCluster.loseObjects} {
		t.Run(name, func(t *testing.T) {
			w := newTieredCluster(t, longLocalRetention)
			fault(w)
			w.move(4, 5)
			w.wantComplete(4, 5)
			fault(w)
			w.replaceDisk(5)
			w.wantComplete(4, 5)
		})
	}
}

func TestRemovalOfCompleteReplicasWaitsForTheStore(t *testing.T) {
	w := newTieredCluster(t, longLocalRetention)
	w.move(1, 2, 3, 4, 5)
	w.wantComplete(1, 2, 3)
	w.failStore()
	w.reassign(4, 5)
	elapse(w.testCluster, 30*time.Second)
	w.wantComplete(1, 2, 3)
	if p := w.partition(); p.Leader > 3 || !strings.Contains(planner.BlockedReason(w.image(), p, p.Replicas[:2]), "object store") {
		t.Fatalf("%v is not blocked by the store", p)
	}
	w.store.Faults = simstore.Faults{}
	w.awaitSettled()
	w.wantComplete()
}

func TestRemovalOfASkippingReplicaNeedsNoStore(t *testing.T) {
	w := newTieredCluster(t, longLocalRetention)
	w.move(1, 2, 4)
	w.failStore()
	w.move(1, 2, 5)
	w.wantComplete(1, 2, 5)
}

func TestFollowersKeepRecordsThatTheirLeaderLacksDuringAnOutage(t *testing.T) {
	w := newTieredCluster(t, longLocalRetention)
	w.move(1, 2, 4)
	w.failStore()
	w.lead(4, 1, 2)
	w.nodes[2].kill()
	elapse(w.testCluster, 10*time.Second)
	w.nodes[2].start()
	w.ready()
	w.awaitSettled()
	configure(w.testCluster, "t", "local.retention.bytes=0")
	elapse(w.testCluster, 10*time.Second)
	w.wantComplete(1, 2)
	w.store.Faults = simstore.Faults{}
	elapse(w.testCluster, 10*time.Second)
	w.wantComplete()
}

func TestLaggingReplicaKeepsItsLogDuringAnOutageUnlessItIsNeeded(t *testing.T) {
	w := newTieredCluster(t, longLocalRetention)
	w.move(1, 2, 3)
	w.nodes[3].kill()
	w.fill()
	configure(w.testCluster, "t", "local.retention.bytes=0")
	elapse(w.testCluster, 5*time.Second)
	w.failStore()
	w.nodes[3].start()
	elapse(w.testCluster, 30*time.Second)
	w.wantComplete(3)
	w.nodes[2].kill()
	w.produce("t", 0)
}

func TestFailureOfTheStorePausesLocalRetention(t *testing.T) {
	w := newTieredCluster(t, "local.retention.bytes=6000")
	w.failStore()
	for range 4 {
		w.fill()
	}
	w.wantComplete(1, 2, 3)
}

func TestDisablingTieringKeepsAllLocalRecords(t *testing.T) {
	w := newTieredCluster(t)
	w.move(1, 2, 4)
	w.replaceDisk(4)
	if refusal := w.disableTiering(); refusal != "" {
		t.Fatal(refusal)
	}
	w.wantComplete(1, 2, 4)
}

func TestDisablingTieringIsRefusedWhileAReplicaHasSkippedRecords(t *testing.T) {
	for advice, follow := range map[string]func(tieredCluster){
		"move the partition off node 4": func(w tieredCluster) {
			configure(w.testCluster, "t", "local.retention.ms=-2", "local.retention.bytes=-2")
			w.move(1, 2, 5)
			w.move(1, 2, 4)
			w.wantComplete(1, 2, 4)
		},
		"until the local retention has passed": func(w tieredCluster) {
			configure(w.testCluster, "t", "local.retention.bytes=0")
			elapse(w.testCluster, 3*time.Second)
		},
		"pawl topic trim t --partition 0 --before ": func(w tieredCluster) {
			w.leader("t", 0).roundTrip(wire.Request{Body: &kmsg.DeleteRecordsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteRecordsRequestTopic{{
				Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: int64(w.localStart(4))}},
			}}}})
		},
	} {
		t.Run(advice, func(t *testing.T) {
			w := newTieredCluster(t, longLocalRetention)
			w.move(1, 2, 4)
			if refusal := w.disableTiering(); !strings.Contains(refusal, advice) {
				t.Fatalf("got %q", refusal)
			}
			w.wantComplete(1, 2)
			follow(w)
			if refusal := w.disableTiering(); refusal != "" {
				t.Fatal(refusal)
			}
		})
	}
}
