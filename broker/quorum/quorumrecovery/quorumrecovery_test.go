package quorumrecovery

import (
	"errors"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage"
)

const now = generationOriginMillis + 5_000_000_000

var orders = metadata.TopicID{1}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// savedLog returns the records of node 1, one of the voters 1, 2 and 3. Only the first entry is
// known to be committed. See package quorum for the format.
func savedLog(entries ...[]metadata.Record) [][]byte {
	id := func(node byte) []byte { return []byte{0x80 | (node + 1), 0x80, 0x80, 0x80, 0x10} } // incarnation 1
	vote := []byte{1}
	records := [][]byte{
		slices.Concat([]byte{4, 2}, id(1)),
		slices.Concat([]byte{5, 1, 1}, id(1), []byte{3}, id(1), vote, id(2), vote, id(3), vote, []byte{0}),
	}
	for i, e := range entries {
		records = append(records, append([]byte{2, 1, byte(2 + i)}, metadata.Encode(e)...))
	}
	return append(records, []byte{1, 1, 0, 2})
}

// stoppedNode returns the disk of a node that has shut down cleanly.
func stoppedNode(t *testing.T) *simdisk.Disk {
	nodes := func(ids ...metadata.NodeID) []metadata.NodeID { return ids }
	return diskWith(t, savedLog([]metadata.Record{
		&metadata.RegisterBroker{Node: 1, Epoch: 1}, &metadata.RegisterBroker{Node: 2, Epoch: 2}, &metadata.RegisterBroker{Node: 3, Epoch: 3},
	}, []metadata.Record{
		&metadata.AddTopic{ID: orders, Name: "orders"},
		&metadata.Partition{Topic: orders, Index: 0, Replicas: nodes(2, 1), ISR: nodes(2, 1), Leader: 2},
		&metadata.Partition{Topic: orders, Index: 1, Replicas: nodes(2, 1), ISR: nodes(2), Leader: 2},
		&metadata.Partition{Topic: orders, Index: 2, Replicas: nodes(2, 3), ISR: nodes(2, 3), Leader: 2},
	}))
}

func diskWith(t *testing.T, log [][]byte) *simdisk.Disk {
	disk := simdisk.New()
	store, _, err := storage.Open(disk, storage.DefaultConfig())
	must(t, err)
	must(t, store.SaveQuorum(log, false))
	must(t, store.Close(nil))
	return disk.Kill()
}

func read(t *testing.T, disk *simdisk.Disk) *Directory {
	t.Helper()
	d, err := Read(disk)
	must(t, err)
	return d
}

func TestRecoveredImage(t *testing.T) {
	disk := stoppedNode(t)
	must(t, read(t, disk).Recover(now))
	d := read(t, disk)
	var got []string
	for p := range d.Image.Partitions(orders) { // the topic was not known to be committed
		got = append(got, p.String()[len("partition topic=")+23:])
	}
	want := []string{
		"index=0 replicas=[2 1] isr=[] leader=-1 leader_epoch=5000000 epoch=5000000 elr=[1] last_known_elr=[1]",
		"index=1 replicas=[2 1] isr=[] leader=-1 leader_epoch=5000000 epoch=5000000 elr=[2] last_known_elr=[1]",
		"index=2 replicas=[2 3] isr=[] leader=-1 leader_epoch=5000000 epoch=5000000 elr=[2 3] last_known_elr=[2]",
	}
	if !slices.Equal(got, want) {
		t.Errorf("partitions:\n got %q\nwant %q", got, want)
	}
	if d.Image.NextProducerID() < 1<<40 || d.Image.NextBrokerEpoch() < 1<<28 || d.Image.StoredLevel() != 1 {
		t.Errorf("producer ids from %d, broker epochs from %d, level %d", d.Image.NextProducerID(), d.Image.NextBrokerEpoch(), d.Image.FeatureLevel())
	}
	if _, recovered, err := storage.Open(disk, storage.DefaultConfig()); err != nil || !recovered.Clean {
		t.Errorf("clean shutdown: %t, error %v", recovered.Clean, err)
	}
}

func TestInconsistentLogIsNotRecovered(t *testing.T) {
	log := savedLog([]metadata.Record{&metadata.RegisterBroker{Node: 1, Epoch: 1}}, []metadata.Record{&metadata.RemoveTopic{ID: orders}})
	if d, err := Read(diskWith(t, log)); err == nil {
		t.Errorf("read an image with %d brokers", d.Image.BrokerCount())
	}
}

func TestLaterRecoverySupersedes(t *testing.T) {
	first, second := stoppedNode(t), stoppedNode(t)
	original := read(t, first).Log.Quorum
	must(t, read(t, first).Recover(0)) // a clock that was never set
	must(t, read(t, second).Recover(now))
	ids := []quorum.ID{original, read(t, first).Log.Quorum, read(t, second).Log.Quorum}
	for i, a := range ids {
		for j, b := range ids {
			if a.Supersedes(b) != (i > j) {
				t.Errorf("quorum %d supersedes quorum %d: %t", i, j, a.Supersedes(b))
			}
		}
	}
}

func TestPowerCutAtEveryCall(t *testing.T) {
	for call, finished := int64(0), false; !finished; call++ {
		for seed := range uint64(8) {
			disk := stoppedNode(t)
			before := read(t, disk)
			original, _ := disk.Peek("quorum/00000000000000000001.journal")
			disk.CutPowerAt(call, seed)
			finished = before.Recover(now) == nil && !disk.Crashed()
			disk = disk.Crash(rand.New(rand.NewPCG(seed, 0)))
			disk.ClearFaults()

			if err := read(t, disk).Recover(now); !errors.Is(err, ErrNotNeeded) && (err != nil || finished) {
				t.Fatalf("call %d, seed %d: the second attempt returns %v", call, seed, err)
			}
			if d := read(t, disk); !d.Log.SoleVoter() || d.Image.PartitionCount() != 3 {
				t.Fatalf("call %d, seed %d: voters %v, %d partitions", call, seed, d.Log.Voters, d.Image.PartitionCount())
			}
			if kept, _ := disk.Peek(before.BackupDir() + "/00000000000000000001.journal"); len(kept) == 0 || !slices.Equal(kept, original) {
				t.Fatalf("call %d, seed %d: the backup differs from the original", call, seed)
			}
			if found, err := storage.Check(disk); err != nil || len(found) > 0 {
				t.Fatalf("call %d, seed %d: %v %v", call, seed, found, err)
			}
		}
	}
}
