package link

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// replicaVersion identifies a mirror's leading replica under one version of its settings, since a change replaces the Topic.
type replicaVersion struct {
	topic         *metadata.Topic
	index, leader int32
}

func versionOf(p *pair) replicaVersion {
	return replicaVersion{p.topic, p.mirror.Partition, p.mirror.Leader}
}

// pastCompaction is the range of a mirror that compaction has passed, and that is not yet known to have the source's records.
type pastCompaction struct {
	state    storage.Compaction
	next, to record.Offset
}

// findCompacted blocks on each mirror that is no longer compacted, and lacks a record that the source has. It continues
// where the last round has stopped.
func (s *recordChecks) findCompacted(followed []*metadata.Topic) (err error) {
	if s.mode == dryRun || s.brief {
		return nil
	}
	both, all := s.followedPairs(followed)
	byTopic := kclient.GroupBy(all, func(p *pair) *metadata.Topic { return p.topic })
	all = slices.Concat(where(byTopic, func(pairs []*pair) bool { return !both.config(pairs[0]).Compact })...)
	known, current := s.memory.compactions, map[replicaVersion]*pastCompaction{}
	for _, p := range all {
		current[versionOf(p)] = known[versionOf(p)]
	}
	both.readCompaction(where(all, func(p *pair) bool { return s.mode == finalSync || known[versionOf(p)] == nil }), func(p *pair, state storage.Compaction) {
		past := current[versionOf(p)]
		if past == nil || past.state.Clean != state.Clean || past.state.Purged != state.Purged {
			past = &pastCompaction{state: state}
		}
		if current[versionOf(p)] = past; state.Clean > 0 { // gaps raise only Reach
			past.to = min(max(state.Clean, state.Reach), p.end)
		}
	})
	if s.only == nil {
		s.memory.compactions = current
	}
	pairs := where(healthy(all), func(p *pair) bool { return current[versionOf(p)].next < current[versionOf(p)].to })
	comparisons := map[*pair]*comparison{}
	for _, p := range pairs {
		const oneBatch = 1 // a known difference is in the first
		comparisons[p] = &comparison{Next: current[versionOf(p)].next, To: current[versionOf(p)].to, maxBytes: oneBatch, strict: true}
	}
	both.loadStarts(pairs)
	both.compare(pairs, comparisons, s.env.Now().Add(s.env.Tuning.Quiet))
	for _, p := range all {
		c, subject := comparisons[p], fmt.Sprint("partition ", p.mirror.TopicPartition)
		if c != nil {
			current[versionOf(p)].next = c.Next
		}
		switch d, differs := errors.AsType[*divergence](p.err); {
		case differs:
			s.block(subject, "was compacted here for a while, and differs from the source at offset %d: %s; %s", d.offset, d.text, recopyAdvice)
		case p.err != nil && (c != nil || s.mode == finalSync): // otherwise the fetchers report it
			err = cmp.Or(err, fmt.Errorf("%s: %w", subject, p.err))
		case c != nil && c.Next < c.To && s.mode == finalSync:
			s.block(subject, "was compacted here for a while, and is still being compared with the source, at offset %d of %d", c.Next, c.To)
		}
	}
	return err
}

// readCompaction passes each mirror's state to use. Only a response with records has it, so it fetches the last batches.
func (s *session) readCompaction(pairs []*pair, use func(*pair, storage.Compaction)) {
	last := map[*pair]*comparison{}
	s.onMirror().list(pairs, queryHighWatermark, func(p *pair, o record.Offset) { p.end, last[p] = o, &comparison{Next: o - 1} })
	s.onMirror().list(pairs, queryStart, func(p *pair, o record.Offset) {
		if o >= p.end {
			use(p, storage.Compaction{})
			delete(last, p)
		}
	})
	const maxIdleRounds = 10
	for idle := 0; ; {
		if pairs = where(healthy(pairs), func(p *pair) bool { return last[p] != nil }); len(pairs) == 0 {
			return
		}
		fetched, before := s.readNext(s.onMirror(), pairs, last), len(last)
		for _, p := range pairs {
			if f := fetched[p]; f != nil && len(f.RecordBatches) > 0 {
				state, _ := logcopy.CompactionOf(f)
				use(p, state)
				delete(last, p)
			}
		}
		if len(last) < before {
			continue
		}
		if idle++; idle >= maxIdleRounds || s.env.Sleep(s.env.Tuning.Poll) != nil { // as in compare
			for _, p := range where(pairs, func(p *pair) bool { return last[p] != nil }) {
				p.fail(retriablef("the mirror returns no records at offset %d", last[p].Next))
			}
		}
	}
}
