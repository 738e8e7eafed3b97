package workload

// The trash workload turns the trash on, so the deletions and retention changes of all other workloads pass through it
// under their own checkers. Its client deletes and undeletes topics, and checks what comes back.

import (
	"bytes"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/client/sequential"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	checkTrashKeeps   = "the trash keeps a topic for its time"
	checkTrashEmpties = "the trash empties"
	checkUndelete     = "an undeleted topic has its records and offsets"

	trashGroup    = "undeleter"
	trashAttempts = 40

	// undeletedSuffix is appended to the name of an undeleted topic if another topic has taken that name.
	undeletedSuffix = "-old"
)

type trashWorkload struct {
	set     *Set
	client  *sequential.Client
	rounds  int
	retired bool
	// ambiguous is set once a commit of this round has gone without a response, and so may still take effect.
	ambiguous bool
}

func trash(s *Set) hooks {
	if s.Config.Trash.RetentionMillis == 0 {
		return hooks{}
	}
	w := &trashWorkload{set: s}
	return hooks{
		settings: []metadata.Config{cluster.Setting(metadata.TrashRetentionConfig, s.Config.Trash.RetentionMillis)},
		start:    w.start, verify: w.verify,
	}
}

func (w *trashWorkload) start() {
	s := w.set
	s.superUsers = append(s.superUsers, kafka.ClientID(trashConnections))
	w.client = s.newSequential("undeleter", s.dial(0, trashConnections, max(s.requestTimeout(), time.Second)))
	w.client.Conns.Require(kmsg.DeleteTopics, 6, 6) // by id, so that a late request spares the next topic of the name
	w.client.ScheduleTurn(0)
	w.client.TakeTurnsUntil(func() bool { return w.retired || s.FaultsEnded }, func() {
		w.client.Describe("delete and undelete a topic")
		w.round()
		w.client.ScheduleTurn(kernel.Between(w.client.Rand, 200*time.Millisecond, time.Second))
	})
	s.background = append(s.background, w)
}

func (w *trashWorkload) Retire()    { w.retired = true }
func (w *trashWorkload) Idle() bool { return w.client.Idle() }

// round deletes a topic, sometimes reuses its name, and undeletes it. It gives up if faults keep a step from succeeding.
func (w *trashWorkload) round() {
	s, rng := w.set, w.client.Rand
	w.rounds++
	w.ambiguous = false
	name := fmt.Sprint("undone-", w.rounds)
	id, ok := w.create(name)
	if !ok {
		return
	}
	value := []byte("record of " + name)
	offset, ok := w.produce(name, value)
	if !ok || !w.commit(name, offset+1) {
		return
	}
	deletedAt, keep := s.Kernel.Now(), cluster.Millis(s.Config.Trash.RetentionMillis)
	if !w.delete(id) {
		return
	}
	inTrash, as, action := metadata.TrashName(name, id), name, wire.TrashUndelete
	if rng.IntN(3) > 0 {
		other, ok := w.create(name)
		ok = ok && w.commit(name, 1000)
		if ok && rng.IntN(3) == 0 {
			action = wire.TrashReplace
		} else if !ok || rng.IntN(2) == 0 || !w.delete(other) {
			as += undeletedSuffix
		}
	}
	w.client.Sleep(kernel.Between(rng, 0, keep/4))
	w.change(wire.TrashRequest{Action: action, Topic: inTrash, As: as}.Request(), func(m metadata.Image) bool {
		_, ok := m.AnyTopic(inTrash)
		return !ok
	})
	wasEvicted := func(topic string) bool {
		return s.Exempt.Excuses(exempt.Partition(history.Partition{Topic: topic}), exempt.TrashEviction)
	}
	if age := s.Kernel.Now().Sub(deletedAt); s.Check.Newest().Deleted(id) && age < keep/2 && s.Clocks.Reliable() &&
		!wasEvicted(name) && !wasEvicted(as) {
		s.Check.Violate(checkTrashKeeps, "%s is gone after %v of %v", inTrash, age, keep)
	}
	if t, ok := s.Check.Newest().LiveTopicByID(id); ok {
		w.checkUndeleted(t, offset, value)
	}
	if w.delete(id) && rng.IntN(2) == 0 {
		purge := wire.TrashRequest{Action: wire.TrashPurge, Topic: metadata.TrashName(as, id)}
		w.change(purge.Request(), func(m metadata.Image) bool { return m.Deleted(id) })
	}
}

// checkUndeleted requires the record at an offset, and the committed offset after it.
func (w *trashWorkload) checkUndeleted(t *metadata.Topic, offset int64, value []byte) {
	s, p := w.set, history.Partition{Topic: t.Name}
	if !w.awaitKnown(t) {
		return
	}
	fetched, ok := w.request(kafka.LeaderOf(p), t.Name, kafka.FetchRequest(p, record.Offset(offset), 1<<20)).(*kmsg.FetchResponse)
	committed, ok2 := w.request(kafka.CoordinatorOf(trashGroup), t.Name, kafka.OffsetFetchRequest(trashGroup, p)).(*kmsg.OffsetFetchResponse)
	// A late duplicate of the deletion may have struck meanwhile.
	if _, live := s.Check.Newest().LiveTopicByID(t.ID); !ok || !ok2 || !live || w.ambiguous || s.DataLost() {
		return
	}
	hasRecord := len(fetched.Topics) > 0 && bytes.Contains(fetched.Topics[0].Partitions[0].RecordBatches, value)
	if !hasRecord && !s.Exempt.Excuses(exempt.Anywhere(), exempt.ClockDrift, exempt.CorruptResponse) {
		s.Check.Violate(checkUndelete, "%s lacks its record at offset %d", t.Name, offset)
	}
	if got, _, _, _ := kafka.DecodeOffsetFetch(committed); got != offset+1 && !s.Exempt.ExcusesStale() {
		s.Check.Violate(checkUndelete, "%s has the committed offset %d, want %d", t.Name, got, offset+1)
	}
	s.Count("trash: undeleted topic checked")
}

func (w *trashWorkload) create(name string) (metadata.TopicID, bool) {
	spec := w.set.NewTopic(name, 1)
	var t *metadata.Topic
	if !w.change(spec.Request(), func(m metadata.Image) (ok bool) { t, ok = m.Topic(name); return ok }) {
		return metadata.TopicID{}, false
	}
	return t.ID, w.awaitKnown(t)
}

// awaitKnown waits until t's name stands for t on every serving node, including one in a controlled shutdown.
func (w *trashWorkload) awaitKnown(t *metadata.Topic) bool {
	defer w.client.Conns.InvalidateLeader(history.Partition{Topic: t.Name})
	return w.retry(func() bool {
		return !slices.ContainsFunc(w.set.Machines, func(m *cluster.Machine) bool {
			if m.Node == nil {
				return false
			}
			if phase, serving := m.Node.Ready(); !serving && phase != "leaving" {
				return false
			}
			known, ok := m.Node.Image().Topic(t.Name)
			return !ok || known.ID != t.ID
		})
	})
}

func (w *trashWorkload) delete(id metadata.TopicID) bool {
	req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 5000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: id}}}
	return w.change(req, func(m metadata.Image) bool {
		_, live := m.LiveTopicByID(id)
		return !live
	})
}

func (w *trashWorkload) produce(name string, value []byte) (offset int64, ok bool) {
	p := history.Partition{Topic: name}
	batch := record.NewBuilder().Append(w.set.Clocks.Now(), nil, value).Build(record.Options{})
	req := kafka.ProduceRequest(p, batch, w.client.Conns.Timeout/2)
	resp, ok := w.request(kafka.LeaderOf(p), name, req).(*kmsg.ProduceResponse)
	if !ok {
		return 0, false
	}
	return resp.Topics[0].Partitions[0].BaseOffset, true
}

func (w *trashWorkload) commit(name string, offset int64) bool {
	req := kafka.OffsetCommitRequest(trashGroup, history.Partition{Topic: name}, offset, "")
	req.Topics[0].Partitions[0].Metadata = nil // which the actors never send
	return w.request(kafka.CoordinatorOf(trashGroup), name, req) != nil
}

// change repeats a request to the controller until the newest metadata satisfies done.
func (w *trashWorkload) change(req kmsg.Request, done func(metadata.Image) bool) bool {
	return w.retry(func() bool {
		if !done(w.set.Check.Newest()) {
			_, _ = w.client.Send(req)
		}
		return done(w.set.Check.Newest())
	})
}

// request repeats a request about a topic, and returns the first response without errors, or nil.
func (w *trashWorkload) request(to kclient.Destination, topic string, req kmsg.Request) (success kmsg.Response) {
	w.retry(func() bool {
		resp, err := w.client.SendTo(to, req)
		w.ambiguous = w.ambiguous || err != nil && req.Key() == kmsg.OffsetCommit.Int16()
		if kafka.ErrorCode(resp) == 0 {
			success = resp
		} else {
			w.client.Conns.InvalidateTopicID(topic) // it may be that of the name's previous topic
		}
		return success != nil
	})
	return success
}

// retry reports whether an attempt has succeeded before the client gave up or retired.
func (w *trashWorkload) retry(attempt func() bool) (ok bool) {
	_ = w.client.Retry(kclient.Retry{MaxAttempts: trashAttempts, MaxBackoff: 110 * time.Millisecond}, func() error {
		if ok = !w.retired && attempt(); ok || w.retired {
			return nil
		}
		return kclient.ErrIncomplete
	})
	return ok
}

// verify runs a round without faults. It then turns the trash off and waits until it is empty, because the final checks
// of the other workloads expect deletions to free their space.
func (w *trashWorkload) verify() {
	s := w.set
	if s.LivenessWaived() {
		return
	}
	w.retired = false
	w.client.Rand = s.Kernel.Stream("undeleter after faults")
	w.client.Go(w.round)
	s.RunUntil(cluster.HealLimit, w.Idle)
	w.retired = true
	s.RunUntil(cluster.HealLimit, w.Idle)
	w.client.Conns.Disconnect()

	s.command(kafka.SetConfigRequest(kmsg.ConfigResourceTypeBroker, "", metadata.TrashRetentionConfig, "0"))
	s.await(checkTrashEmpties, cluster.HealLimit+cluster.Millis(s.Config.Trash.RetentionMillis), func() string {
		for t := range s.Check.Newest().Trash() {
			return t.TrashRecord(t.Trash).String()
		}
		return ""
	})
	s.AwaitConvergence()
}
