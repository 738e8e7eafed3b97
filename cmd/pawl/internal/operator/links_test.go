package operator

import (
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

// This file has the link commands, and the source cluster with its clients.

const (
	sourceTopic = "mirrored" // and the prefix of the source's other topics
	sourceTable = sourceTopic + "-table"
	batchGroup  = group + "-batch" // has no members
)

// source is the cluster that the link mirrors. It has one node.
type source struct {
	*site
	writer    *producers
	subjects  []string
	consumers []*manualConsumer
	stop      chan struct{} // ends the present clients
	guarded   bool          // it has ACLs, and the link logs in
	busy      bool          // it has clients, or an open transaction
	// pendingID is the topic in which batchGroup has had an offset in an open transaction since pendingSince, or zero.
	pendingID    topicID
	pendingSince time.Time
	// movedUntil ends the members that the group has on the destination. It is nil without any.
	movedUntil chan struct{}
	linkChecker
}

var linkGenerators = []generator{
	{name: "link create", weight: 2, draw: func(w *world) command {
		c := pawl(w.shows("link list", "old", true), "link create old %s%s%s", w.source().linkFlags(),
			w.option(4, "--skip schemas"), w.option(8, "--set retention.ms=-1"))
		c.succeeded = func(string) { w.focus = pick(w, sourceTopic, sourceTopic, sourceTable) }
		return c
	}},
	{name: "link pause", needs: "link create", weight: 1, draw: func(w *world) command { return w.changeLink("pause old", "paused", true) }},
	{name: "link resume", needs: "link pause", weight: 2, draw: func(w *world) command { return w.changeLink("resume old", "paused", false) }},
	{name: "link update", needs: "link create", weight: 1, draw: func(w *world) command {
		return w.changeLink("update old "+pick(w, "--rate 100000", "--exclude-group "+group, "--set retention.ms=-1"), "old", true)
	}},
	{name: "link promote", needs: "link create", weight: 3, draw: func(w *world) command {
		if w.chance(4) {
			return pawl(nil, "link promote old --yes --timeout 12s --topic %s", w.onSource().name)
		}
		return w.changeLink("promote old --yes --timeout 12s", "active", false)
	}},
	{name: "link failover", needs: "link create", weight: 1, draw: func(w *world) command { return w.changeLink("failover old --yes", "active", false) }},
	{name: "link delete", needs: "link create", weight: 2, draw: func(w *world) command {
		return w.changeLink("delete old --yes"+w.option(6, "--force"), "old", false)
	}},
	{name: "trial read", needs: "link create", weight: 3, draw: func(w *world) command {
		return pawl(nil, "consume %s --group %s --from start --count %d --timeout 3s", w.onSource().name, pick(w, group, batchGroup), pick(w, 1, 1, 20))
	}},
	{name: "moved consumer", needs: "link create", weight: 1, do: func(w *world) {
		name := w.onSource().name
		if s := w.linkSource; s.movedUntil == nil {
			s.movedUntil = make(chan struct{})
			w.consume(w.site, name, s.movedUntil)
		} else {
			w.note("the consumer here stops")
			close(s.movedUntil)
			s.movedUntil = nil
		}
	}},
	{name: "mirror retention", needs: "link create", weight: 2, do: func(w *world) {
		name := w.onSource().name
		if w.chance(2) {
			w.runOnSource("topic config %s --set retention.bytes=%d", name, neverFullBytes)
		}
		w.run(pawl(nil, "topic config %s --set retention.ms=3600000 --set cleanup.policy=delete --now", name))
		w.sleep(3 * time.Second)
		if w.check(); !w.chance(3) {
			w.run(pawl(nil, "topic config %s --delete retention.ms --delete cleanup.policy", name))
		}
	}},
	{name: "mirror compaction", needs: "link create", weight: 3, do: func(w *world) {
		name := w.onSource().name
		if w.compactMirror(name); !w.chance(4) {
			w.run(pawl(nil, "topic config %s --delete cleanup.policy --delete max.compaction.lag.ms", name))
		}
	}},
	{name: "source write", needs: "link create", weight: 4, do: func(w *world) { w.fillSource(w.onSource().name, 0, pick(w, 1, 8)) }},
	{name: "source tombstone", needs: "link create", weight: 3, do: func(w *world) {
		w.onSource()
		w.deleteKeyOnSource(w.chance(2), w.chance(2))
	}},
	{name: "source producer", needs: "link create", weight: 1, do: func(w *world) {
		route, period := pick(w, w.onSource().partitions...).Route, pick(w, time.Second, 15*time.Second)
		w.note("source: a producer writes to %v every %v", route.TopicPartition, period)
		w.every(period, func() { _ = w.linkSource.writer.write(w.linkSource.route(route.TopicPartition), time.Now(), 0) })
	}},
	{name: "source transaction", needs: "link create", weight: 3, do: func(w *world) {
		p := pick(w, w.onSource().partitions...)
		w.transactOnSource(p.Route, pick(w, commit, abort, leaveOpen, leaveOpen))
		w.fillSource(p.Topic, 0, w.rand.IntN(3))
	}},
	{name: "source pending commit", needs: "link create", weight: 2, do: func(w *world) {
		w.holdOffsetOnSource(pick(w, w.onSource().partitions...).Route)
	}},
	{name: "source commit", needs: "link create", weight: 3, do: func(w *world) {
		p := pick(w, w.onSource().partitions...)
		w.runOnSource("group seek %s --topic %s --partition %d --to %d", pick(w, group, batchGroup), p.Topic, p.Partition, p.start+w.rand.Int64N(p.end-p.start+1))
	}},
	{name: "source consumer", needs: "link create", weight: 1, do: func(w *world) {
		name := w.onSource().name
		w.linkSource.busy = true
		w.consume(w.linkSource.site, name, w.linkSource.stop)
	}},
	{name: "source manual consumer", needs: "link create", weight: 2, do: func(w *world) {
		w.consumeManually(w.onSource().name, pick(w, time.Second, maxCommitInterval))
	}},
	{name: "source idle", needs: "link create", weight: 2, do: (*world).idleSource},
	{name: "source topic", needs: "link create", weight: 2, do: func(w *world) {
		switch name := w.onSource().name; w.rand.IntN(6) {
		case 0:
			w.runOnSource("topic delete %s", name)
		case 1, 2:
			w.runOnSource("topic add-partitions %s 1", name)
		default:
			name = pick(w, sourceTopic, sourceTopic+"-late", sourceTopic+"-late", "audit")
			w.runOnSource("topic create %s --config segment.ms=2000", name)
			w.fillSource(name, 0, 2)
		}
	}},
	{name: "source cleanup", needs: "link create", weight: 2, do: func(w *world) {
		if p := pick(w, w.onSource().partitions...); w.chance(2) {
			w.runOnSource("topic trim %s --partition %d --before %d", p.Topic, p.Partition, w.rand.Int64N(p.end+1))
		} else {
			w.runOnSource("topic config %s --set retention.ms=%s", p.Topic, pick(w, "4000", "3600000", "-1"))
		}
	}},
	{name: "source schema", needs: "link create", weight: 1, do: func(w *world) {
		w.onSource()
		w.registerOnSource(fmt.Sprint("invoice-", len(w.linkSource.subjects)))
	}},
	{name: "source outage", needs: "link create", weight: 1, do: func(w *world) {
		require(w.linkSource != nil)
		if s := w.linkSource; len(s.running()) == 0 {
			w.startSource()
		} else {
			w.note("source: it stops")
			_ = s.site.stop(s.nodes[0], w.chance(2))
		}
	}},
	{name: "source acls", do: func(w *world) { w.guardSource(pick(w, firstViews...)) }},
	{name: "source hides", needs: "link create", do: func(w *world) {
		w.onSource()
		w.showToLink(pick(w, linkViews...))
	}},
	{name: "offsets age", needs: "link create", weight: 1, do: func(w *world) { w.ageOffsets(w.chance(2)) }},
	{name: "link settles", needs: "link create", weight: 2, do: func(w *world) { w.sleep(copyDelay) }},
}

// generateLinks draws a sequence around one link: a time of mirroring, most often a cutover, and what follows it.
func generateLinks(seed uint64) sequence {
	r := rand.New(rand.NewPCG(seed, 3))
	s := sequence{seed: seed}
	add := func(names ...string) {
		for _, name := range names {
			s.steps = append(s.steps, step{name, r.Uint64N(1000)})
		}
	}
	others := []string{"topic create", "topic config", "topic delete", "topic undelete", "topic trim", "topic add-partitions", "group seek",
		"group delete", "schema register", "cluster move", "kill", "start", "cluster apply", "sleep"}
	enabled := []string{others[r.IntN(len(others))], others[r.IntN(len(others))]}
	for len(enabled) < 14 {
		g := linkGenerators[r.IntN(len(linkGenerators))]
		enabled = append(enabled, slices.Repeat([]string{g.name}, g.weight)...)
	}
	addSome := func(count int) {
		for range count {
			name := enabled[r.IntN(len(enabled))]
			if needs := findGenerator(name).needs; needs != "" && needs != "link create" {
				add(needs)
			}
			add(name)
		}
	}
	if seed%4 == 0 {
		add("source acls")
		enabled = append(enabled, "source hides", "source hides", "source hides", "source topic", "source commit")
	}
	add("link create")
	addSome(3 + r.IntN(4))
	add([]string{"link settles", "source idle", "sleep"}[r.IntN(3)])
	if r.IntN(4) > 0 {
		add("link promote")
	}
	addSome(r.IntN(4))
	add("link settles")
	if r.IntN(2) == 0 {
		add("link delete")
	}
	add("heal")
	return s
}

// compactMirror makes a mirror remove overwritten records, whatever the source's policy is.
func (w *world) compactMirror(name string) {
	w.run(pawl(nil, "topic config %s --set cleanup.policy=compact --set max.compaction.lag.ms=1000 --now", name))
	for range 2 {
		w.fillSource(name, 0, 8)
		w.sleep(4 * time.Second)
	}
	w.check()
}

// ageOffsets lets more than this cluster's retention of offsets pass. A failover must find the copied ones at any moment,
// even if the link is paused.
func (w *world) ageOffsets(pause bool) {
	s := w.linkSource
	require(s != nil && len(s.serving()) > 0 && len(w.site.stopped()) == 0 && s.status.State == "active" && s.movedUntil == nil && !s.guarded)
	require(!slices.ContainsFunc(w.history, func(c command) bool { return strings.Contains(c.line, "group") })) // may have committed here
	restart := func(settings ...string) {
		nodes := w.site.running()
		w.stopNodes(true, nodes...)
		w.site.settings = settings
		w.startNodes(nodes...)
		w.sleep(copyDelay)
	}
	normal := w.site.settings
	w.note("offsets expire here after a minute")
	restart(slices.Concat(normal, []string{"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=500"})...)
	w.check()
	copied, _ := w.site.allOffsets()
	if pause {
		w.run(pawl(nil, "link pause old"))
	}
	for range 65 {
		time.Sleep(time.Second)
		here, err := w.site.allOffsets()
		for key := range copied {
			_, onSource := s.newest().offsets[key]
			if _, ok := here[key]; !ok && err == nil && onSource && s.stateOf(key.Topic) == "mirroring" {
				w.fail(green, "the offset of group %s in %v has expired here, but not on the source", key.group, key.TopicPartition)
			}
		}
	}
	if restart(normal...); pause {
		w.run(pawl(nil, "link resume old"))
	}
}

func (w *world) changeLink(args, word string, listed bool) command {
	require(w.linkSource != nil)
	return pawl(w.shows("link list", word, listed), "link %s", args)
}

// source starts the source if there is none, with month-old records, offsets and a schema.
func (w *world) source() *source {
	if w.linkSource == nil {
		w.newSource()
		w.registerOnSource("invoice")
	}
	return w.linkSource
}

func (w *world) newSource(settings ...string) *source {
	s := &source{site: newSite(w.site.host, filepath.Join(w.dir, "source"), 280, 1, 0, w.site.log), stop: make(chan struct{})}
	s.settings = append([]string{defaultRetention + "=-1"}, settings...)
	s.writer = &producers{site: s.site, issued: map[record.ProducerID]bool{}, transactionMillis: 600_000}
	w.linkSource, w.others = s, append(w.others, s.site)
	w.note("source: it starts at %s", s.addr(clientPort, 1))
	s.bootstrap()
	w.runOnSource("topic create %s --config segment.ms=2000", sourceTopic)
	w.runOnSource("topic create %s --config segment.ms=2000 --config cleanup.policy=compact --config min.cleanable.dirty.ratio=0.01", sourceTable)
	for _, name := range []string{sourceTopic, sourceTable} {
		w.fillSource(name, 30*24*time.Hour, 8)
	}
	w.runOnSource("group seek %s --topic %s --to 2", group, sourceTopic)
	return s
}

// onSource returns a topic of a source that runs, most often the one in focus.
func (w *world) onSource() *topic {
	require(w.linkSource != nil && len(w.linkSource.serving()) > 0 && len(w.linkSource.states) > 0)
	now := w.linkSource.newest()
	if t := now.topics[w.focus]; t != nil && !w.chance(4) {
		return t
	}
	return pick(w, now.userTopics()...)
}

func (w *world) runOnSource(format string, args ...any) {
	j := w.query(w.linkSource.site, format, args...)
	w.note("source: pawl %s %s", j.line, strings.TrimSpace(j.stderr.String()))
}

func (w *world) startSource() {
	w.note("source: it starts")
	w.linkSource.bootstrap()
}

func (s *source) route(p kclient.TopicPartition) kclient.Route { return s.client().Routes(p)[0] }

func (w *world) fillSource(name string, age time.Duration, count int) {
	time.Sleep(20 * time.Millisecond)
	s, written := w.linkSource, 0
	for route := s.route(kclient.TopicPartition{Topic: name}); written < count && s.writer.write(route, time.Now().Add(-age), 0) == nil; {
		written++
	}
	w.note("source: %s gets %d records that are %d days old", name, written, age/(24*time.Hour))
}

// deleteKeyOnSource writes a new key to the table, and then its tombstone. The link may be paused in between, and the source
// may purge the tombstone.
func (w *world) deleteKeyOnSource(pause, purge bool) {
	s := w.linkSource
	value := s.writer.newRecord(s.route(kclient.TopicPartition{Topic: sourceTable}), time.Now())
	value.key = deletedPrefix + value.value
	tombstone := value
	tombstone.value = ""
	require(s.writer.send(&value, record.Options{}, nil) == nil)
	w.sleep(2 * time.Second)
	if pause {
		w.run(pawl(nil, "link pause old"))
	}
	if s.writer.send(&tombstone, record.Options{}, nil) == nil {
		s.writer.acknowledge(tombstone)
		w.note("source: %s gets the key %s at offset %d, and its tombstone", sourceTable, value.key, value.offset)
	}
	if purge {
		w.runOnSource("topic config %s --set delete.retention.ms=1000", sourceTable)
		for range 3 {
			w.sleep(4 * time.Second)
			w.fillSource(sourceTable, 0, 2)
		}
		if pause { // the link never sees the short setting
			w.runOnSource("topic config %s --delete delete.retention.ms", sourceTable)
		}
	}
	if w.check(); pause {
		w.run(pawl(nil, "link resume old"))
	}
}

func (w *world) registerOnSource(subject string) {
	s := w.linkSource
	login := ""
	if s.guarded {
		login = " -X basic.auth.user.info=admin:admin"
	}
	j := w.spawn(s.site, command{line: "schema register " + subject + " --format avro --file -" + login,
		input: fmt.Sprintf(`{"type":"fixed","name":"f","size":%d}`, len(s.subjects)+1)})
	if <-j.done; j.status == 0 {
		s.subjects = append(s.subjects, subject)
	}
	w.note("source: pawl %s %s", j.line, strings.TrimSpace(j.stderr.String()))
}

// transactOnSource first aborts the transaction that it has left open.
func (w *world) transactOnSource(route kclient.Route, end string) {
	s := w.linkSource
	err := s.writer.transact("tx", []kclient.Route{route}, end)
	if err != nil { // the first attempt creates the coordinator's topic, or ends the earlier transaction
		time.Sleep(300 * time.Millisecond)
		err = s.writer.transact("tx", []kclient.Route{route}, end)
	}
	s.busy = s.busy || end == leaveOpen
	w.note("source: a transaction writes to %v, to %s: %v", route.TopicPartition, end, err)
}

// holdOffsetOnSource leaves an offset of batchGroup in an open transaction, which has no records.
func (w *world) holdOffsetOnSource(route kclient.Route) {
	s, id := w.linkSource, "offsets"
	c := s.client()
	retry := kclient.Retry{If: func(error) bool { return true }, For: 3 * time.Second}
	err := retry.Do(c.Runtime, func() error {
		s.pendingID = topicID{}
		if err := s.writer.transact(id, nil, leaveOpen); err != nil { // creates the coordinator's topic
			return err
		}
		producer, err := s.writer.initProducer(1, &id)
		if err != nil {
			return err
		}
		_, _ = c.FindCoordinator(1, batchGroup)                  // likewise
		_, _ = kclient.Send[*kmsg.AddOffsetsToTxnResponse](c, 1, // the commit fails if this does
			&kmsg.AddOffsetsToTxnRequest{TransactionalID: id, ProducerID: int64(producer.ID), ProducerEpoch: int16(producer.Epoch), Group: batchGroup})
		resp, err := kclient.Send[*kmsg.TxnOffsetCommitResponse](c, 1, &kmsg.TxnOffsetCommitRequest{
			TransactionalID: id, ProducerID: int64(producer.ID), ProducerEpoch: int16(producer.Epoch), Group: batchGroup, Generation: -1,
			Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: route.Topic, TopicID: route.TopicID,
				Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: route.Partition, LeaderEpoch: -1}}}},
		})
		if err != nil {
			return err
		}
		return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
	})
	if s.busy = true; err == nil {
		s.pendingID, s.pendingSince = route.TopicID, time.Now()
	}
	w.note("source: an open transaction has an offset of %s in %v: %v", batchGroup, route.TopicPartition, err)
}

// every is a client of the source that acts periodically, beginning now.
func (w *world) every(period time.Duration, act func()) {
	stop := w.linkSource.stop
	w.linkSource.busy = true
	w.live.Go(func() {
		for !isClosed(stop) && !isClosed(w.stopLive) {
			act()
			select {
			case <-stop:
			case <-w.stopLive:
			case <-time.After(period):
			}
		}
	})
}

// consume runs a member of the group until stop is closed.
func (w *world) consume(s *site, name string, stop <-chan struct{}) {
	j := w.spawn(s, pawl(nil, "consume %s --group %s --from start", name, group))
	w.note("at %s: pawl %s &", s.addr(clientPort, 1), j.line)
	w.live.Go(func() {
		select {
		case <-stop:
		case <-w.stopLive:
		}
		j.interrupt()
		<-j.done
	})
}

// maxCommitInterval is Kafka's default for auto.commit.interval.ms.
const maxCommitInterval = 5 * time.Second

// manualConsumer works through partition 0 of a topic without joining batchGroup.
type manualConsumer struct {
	topic string
	// steadySince is the Unix time in ms since which each of its turns has advanced the offset, or 0.
	steadySince atomic.Int64
}

func (w *world) consumeManually(name string, period time.Duration) {
	s, c := w.linkSource, &manualConsumer{topic: name}
	require(len(s.consumers) == 0)
	s.consumers = append(s.consumers, c)
	w.fillSource(name, 0, 30)
	w.note("source: a consumer with manual assignment commits one more record of %s every %v", name, period)
	p := kclient.TopicPartition{Topic: name}
	offset := s.newest().offsets[groupPartition{batchGroup, p}] // it resumes, so that each commit changes the offset
	w.every(period, func() {
		route, client := s.route(p), s.client()
		ends, err := client.ListOffsets([]kclient.Route{route}, kclient.OffsetQuery{Timestamp: kclient.Latest})
		if err == nil && offset+1 < ends[0].Offset {
			err = client.Commit(1, kclient.Committer{Group: batchGroup, Generation: -1},
				[]kclient.GroupOffset{{TopicPartition: p, TopicID: route.TopicID, Offset: offset + 1}})
			if err == nil {
				offset++
				c.steadySince.CompareAndSwap(0, time.Now().UnixMilli())
				return
			}
		}
		c.steadySince.Store(0)
	})
}

// idleSource does what precedes a cutover: the source runs, and its clients stop.
func (w *world) idleSource() {
	s := w.linkSource
	require(s != nil)
	if len(s.running()) == 0 {
		w.startSource()
	}
	if s.busy {
		w.note("source: its clients stop, and abort their transactions")
		close(s.stop)
		s.stop, s.consumers, s.busy = make(chan struct{}), nil, false
		_ = s.writer.transact("tx", nil, leaveOpen)
		if !s.pendingSince.IsZero() {
			_ = s.writer.transact("offsets", nil, leaveOpen)
		}
		s.pendingID = topicID{}
		time.Sleep(time.Second)
	}
}
