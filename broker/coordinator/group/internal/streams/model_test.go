package streams

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shard"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/shardtest"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/topology"
	"github.com/pawlbroker/pawl/broker/coordinator/group/internal/validate"
	"github.com/pawlbroker/pawl/broker/wire"
)

// checkExclusive checks what the threads run: a task has one active member, and a process holds it once. It
// ignores the threads that the coordinator has removed.
func (w *streamsWorld) checkExclusive(threads []*streamThread) {
	seen := map[string]string{}
	claim := func(c *streamThread, scope string, partitions []int32) {
		for _, p := range partitions {
			key := fmt.Sprint("task ", p, " ", scope)
			if other, ok := seen[key]; ok {
				w.T.Fatalf("%s and %s both hold %s", other, c.id, key)
			}
			seen[key] = c.id
		}
	}
	for _, c := range threads {
		if g := groupsOf(w.Shard).ByID["g"]; g != nil && g.member(c.id) != nil && c.epoch > 0 {
			claim(c, "as active", taskPartitions(c.active))
			claim(c, "in process "+c.process, taskPartitions(slices.Concat(c.active, c.standby)))
		}
	}
}

// heartbeat sends a heartbeat, and rejoins next if it is rejected.
func (c *streamThread) heartbeat(edits ...func(*kmsg.StreamsGroupHeartbeatRequest)) {
	resp := c.try(edits...)
	if c.epoch == 0 && resp.ErrorCode != wire.Code(wire.ErrUnreleasedInstance) {
		c.w.wantCode("join", resp.ErrorCode, nil)
	}
	c.apply(resp)
}

func TestGeneratedStreamsGroupModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		standbys := rapid.IntRange(0, 2).Draw(t, "standbys")
		w := newStreamsWorld(t, fmt.Sprint("num.standby.replicas=", standbys))
		w.Config.Retention, w.Config.RetentionCheck = 2*time.Minute, time.Minute
		w.Load(&shard.Output{})
		partitions := int32(2)
		var threads []*streamThread
		for i := range 5 {
			threads = append(threads, w.thread(fmt.Sprint("m", i), fmt.Sprint("p", i/2)))
		}
		static := threads[1]
		static.instance = new("static")
		pick := func(t *rapid.T) *streamThread { return threads[rapid.IntRange(0, len(threads)-1).Draw(t, "thread")] }
		leave := func(c *streamThread, epoch int32) {
			c.epoch = epoch
			c.try()
			c.epoch = 0
		}
		t.Repeat(map[string]func(*rapid.T){
			"heartbeats": func(t *rapid.T) {
				for range rapid.IntRange(1, 6).Draw(t, "count") {
					pick(t).heartbeat()
					w.checkExclusive(threads)
				}
			},
			"heartbeat without tasks": func(t *rapid.T) {
				if c := pick(t); c.epoch > 0 {
					c.heartbeat(func(r *kmsg.StreamsGroupHeartbeatRequest) {
						r.ActiveTasks, r.StandbyTasks, r.WarmupTasks = nil, nil, nil
					})
				}
			},
			"lost response": func(t *rapid.T) { pick(t).try() },
			"rejoin":        func(t *rapid.T) { pick(t).epoch = 0 },
			"leave":         func(t *rapid.T) { leave(pick(t), validate.LeaveEpoch) },
			"static restart": func(t *rapid.T) {
				leave(static, validate.StaticLeaveEpoch)
				static.id += "r"
				static.process = fmt.Sprint("p", rapid.IntRange(0, 1).Draw(t, "process"))
			},
			"commit": func(t *rapid.T) { c := pick(t); w.commit(c.id, c.epoch-1, 0) },
			"wait":   func(t *rapid.T) { w.wait(time.Duration(rapid.IntRange(1, 30).Draw(t, "seconds")) * time.Second) },
			"grow": func(t *rapid.T) {
				partitions = min(partitions+1, 7)
				w.Topic("in", partitions)
				if rapid.Bool().Draw(t, "changelog too") {
					w.Topic("log", partitions)
				}
			},
			"compact and load": func(t *rapid.T) {
				want := w.Shard.Sum()
				w.Log = shardtest.PartlyCompacted(rapid.Uint64().Draw(t, "compaction seed"), w.Log)
				w.Load(&shard.Output{})
				if got := w.Shard.Sum(); got != want {
					t.Fatalf("the compacted log loads as %x, want %x", got, want)
				}
			},
			"": func(*rapid.T) { w.checkExclusive(threads) },
		})

		w.Topic("log", partitions)
		for range 6 {
			for _, c := range threads {
				c.heartbeat()
				w.checkExclusive(threads)
			}
		}
		var active, standby int
		for _, c := range threads {
			active += len(taskPartitions(c.active))
			standby += len(taskPartitions(c.standby))
		}
		if state := w.describe().State; state != "Stable" || active != int(partitions) || standby != standbys*active {
			t.Fatalf("the group is %s with %d active and %d standby tasks for %d partitions", state, active, standby, partitions)
		}

		// A log that lacks its last records still loads, and every key of it expires in the end.
		w.Log = w.Log[:len(w.Log)-rapid.IntRange(0, len(w.Log)).Draw(t, "records lost")]
		w.Load(&shard.Output{})
		w.wait(10 * time.Minute)
		shardtest.CheckEmpty(t, newShard, w.Shard, w.Log)
	})
}

// FuzzStreamsReplay checks that any record is rejected or applied, and that a decoded topology can be resolved.
func FuzzStreamsReplay(f *testing.F) {
	w := newStreamsWorld(f, "num.standby.replicas=1")
	a := w.thread("a", "p")
	a.heartbeat(func(r *kmsg.StreamsGroupHeartbeatRequest) {
		r.Topology.Subtopologies[0].CopartitionGroups = []topology.CopartitionGroup{{SourceTopics: []int16{0}}}
	})
	for _, r := range w.Log {
		f.Add(r.Key, r.Value)
	}
	f.Fuzz(func(t *testing.T, key, value []byte) {
		s := w.Replayed()
		before := s.Sum()
		if err := s.Replay(shard.Record{Key: key, Value: value}); err != nil && s.Sum() != before {
			t.Fatalf("a rejected record changed the shard: %v", err)
		}
		for _, g := range groupsOf(s).ByID {
			if g.topology != nil {
				g.topology.Resolve(groupsOf(s).partitionCount)
			}
		}
	})
}
