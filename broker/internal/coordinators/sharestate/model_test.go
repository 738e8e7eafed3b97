package sharestate

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// partitionModel is the expected state of one share partition.
type partitionModel struct {
	stateEpoch, leaderEpoch int32
	start                   record.Offset
	offsets                 offsetModel
}

// Requests overlap and share appends, and each must behave as if it ran alone. Once all have their responses,
// a replay of any compaction of the log must give the model's state.
func TestCoordinatorMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		f := newFixture(rapid.SampledFrom([]time.Duration{-1, 0, time.Millisecond}).Draw(t, "linger"))
		f.Removes = func() bool { return rapid.Bool().Draw(t, "removed") }
		models := map[Key]*partitionModel{}
		var lastStateEpoch int32
		drawKey := func(t *rapid.T) Key { return Key{"g", f.topic, rapid.Int32Range(0, 2).Draw(t, "partition")} }
		send := func(req kmsg.Request, want string) {
			f.Request(req, func(resp kmsg.Response) {
				if got := formatResponse(resp); !strings.HasPrefix(got, want) {
					t.Fatalf("%+v: got %s, want %s", req, got, want)
				}
			})
		}
		t.Repeat(map[string]func(*rapid.T){
			"reset": func(t *rapid.T) {
				k, start := drawKey(t), record.Offset(rapid.IntRange(-1, modelOffsets).Draw(t, "start"))
				lastStateEpoch++
				next := &partitionModel{stateEpoch: lastStateEpoch, start: start, offsets: offsetModel{}}
				if old := models[k]; old != nil {
					next.leaderEpoch = old.leaderEpoch
				}
				models[k] = next
				send(ResetRequest([]Key{k}, lastStateEpoch, map[Key]record.Offset{k: start}), "ok")
			},
			"delete": func(t *rapid.T) {
				k := drawKey(t)
				lastStateEpoch++
				delete(models, k)
				send(DeleteRequest([]Key{k}, lastStateEpoch), "ok")
			},
			"read": func(t *rapid.T) {
				k, epoch := drawKey(t), rapid.Int32Range(0, 3).Draw(t, "leader epoch")
				want := "state="
				switch m := models[k]; {
				case m == nil:
					want = "INVALID_REQUEST"
				case epoch < m.leaderEpoch:
					want = "FENCED_LEADER_EPOCH"
				default:
					m.leaderEpoch = epoch
				}
				send(f.readRequest(k.Partition, epoch), want)
			},
			"write": func(t *rapid.T) {
				k, batches := drawKey(t), drawBatches(t)
				p := writePartition{Partition: k.Partition, LeaderEpoch: rapid.Int32Range(0, 3).Draw(t, "leader epoch"), StartOffset: rapid.Int64Range(-1, modelOffsets).Draw(t, "start")}
				m := models[k]
				if stale := rapid.IntRange(0, 4).Draw(t, "stale") == 4; m != nil && !stale {
					p.StateEpoch = m.stateEpoch
				}
				want := "ok"
				switch {
				case m == nil:
					want = "INVALID_REQUEST"
				case p.LeaderEpoch < m.leaderEpoch:
					want = "FENCED_LEADER_EPOCH"
				case p.StateEpoch != m.stateEpoch:
					want = "FENCED_STATE_EPOCH"
				default:
					m.leaderEpoch, m.start = p.LeaderEpoch, max(m.start, record.Offset(p.StartOffset))
					m.offsets.write(batches)
				}
				send(f.writeRequest(p, batches), want)
			},
			"commit": func(*rapid.T) { f.Commit() },
			"fail over": func(t *rapid.T) {
				for f.Unanswered() > 0 {
					f.Commit()
					f.Advance(time.Millisecond)
				}
				sum := StoreOf(f.Shard()).Sum()
				f.FailOver(f.Host, 0)
				store := StoreOf(f.Shard())
				if store.Sum() != sum || len(store.states) != len(models) {
					t.Fatalf("replay gave %d partitions and sum %x, want %d and %x", len(store.states), store.Sum(), len(models), sum)
				}
				for k, got := range store.All() {
					m := models[k]
					if got.StateEpoch != m.stateEpoch || int32(got.LeaderEpoch) != m.leaderEpoch || got.StartOffset != m.start || !slices.Equal(got.Batches, m.offsets.batchesFrom(m.start)) {
						t.Fatalf("%v: got %+v, want %+v", k, got, m)
					}
				}
			},
		})
	})
}

func TestRequestShapes(t *testing.T) {
	f := newFixture(0)
	one := []summaryPartition{{}}
	for name, c := range map[string]struct {
		req           summaryRequest
		topics, valid int
	}{
		"no topics":             {req: summaryRequest{GroupID: "g"}},
		"empty topic first":     {summaryRequest{GroupID: "g", Topics: []summaryTopic{{}, {TopicID: f.topic, Partitions: one}}}, 1, 1},
		"one topic twice":       {summaryRequest{GroupID: "g", Topics: []summaryTopic{{TopicID: f.topic, Partitions: one}, {TopicID: f.topic, Partitions: one}}}, 1, 2},
		"unknown and known":     {summaryRequest{GroupID: "g", Topics: []summaryTopic{{Partitions: one}, {TopicID: f.topic, Partitions: one}}}, 2, 1},
		"too many bytes of key": {summaryRequest{GroupID: strings.Repeat("g", 1<<14), Topics: []summaryTopic{{TopicID: f.topic, Partitions: make([]summaryPartition, 1<<13)}}}, 1, 0},
	} {
		f.Request(&c.req, func(resp kmsg.Response) {
			topics, valid := len(resp.(*summaryResponse).Topics), strings.Count(formatResponse(resp), "start=")
			if topics != c.topics || valid != c.valid {
				t.Errorf("%s: got %d topics and %d results, want %d and %d", name, topics, valid, c.topics, c.valid)
			}
		})
	}
	if f.Unanswered() > 0 {
		t.Errorf("%d requests have no response", f.Unanswered())
	}
}

func TestBatchesOfAPartitionAreBounded(t *testing.T) {
	full := &State{}
	for i := range record.Offset(maxBatches) {
		full.Batches = append(full.Batches, Batch{Base: 2 * i, Next: 2*i + 1})
	}
	p := &newFixture(0).writeRequest(writePartition{}, []Batch{{Base: 4 * maxBatches, Next: 5 * maxBatches}}).Topics[0].Partitions[0]
	if _, err := full.afterWrite(p); wire.Code(err) != wire.Code(metadata.ErrInvalidRequest) {
		t.Errorf("got %v", err)
	}
}
