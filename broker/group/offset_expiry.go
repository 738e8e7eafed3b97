package group

import (
	"log/slog"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// OffsetStats is how many offsets are committed, and what became of others.
type OffsetStats struct {
	Committed int    // there are
	Expired   uint64 // since the shard was loaded
	Orphaned  uint64 // lost their topic, since the shard was loaded
}

// OffsetStats is the shard's.
func (s *Shard) OffsetStats() OffsetStats { return s.upkeep.stats }

// upkeep is what a shard needs to know in order to bury offsets. All of it is soft.
type upkeep struct {
	stats OffsetStats
	kinds func(group string) kind // a test's groups, or nil

	names map[string]struct{} // of deleted topics whose offsets may not all be buried
	all   bool                // topics may have been deleted while nobody looked
}

// soon is when a shard goes on that has more to bury than it may append at once.
const soon = time.Millisecond

// emptied says that a group has no members any more: what it committed expires after a
// while, if nobody comes. Who knows after Loaded that a group was empty before, and since
// when, says so with that time; otherwise it is as if the last member had left just then.
func (s *Shard) emptied(group string, at Moment) {
	if o := s.offsets[group]; o != nil {
		o.emptied = at.Wall
		if at.WallUnverified {
			o.emptied = never // set by the next expiry check
		}
	}
}

// unverifiedRetry is how long an expiry check waits when the wall time is unverified.
const unverifiedRetry = time.Second

// postponed reschedules an expiry check if the wall time is unverified, and reports
// whether it did.
func (s *Shard) postponed(check timer, at Moment) bool {
	if at.WallUnverified {
		s.timer.Add(at.Now.Add(unverifiedRetry), check)
	}
	return at.WallUnverified
}

// loadedOffsets begins the upkeep of the offsets of a log that was replayed.
func (s *Shard) loadedOffsets(at Moment, out *Out) {
	for id, o := range s.offsets { //pawl:unordered each by itself
		if k := s.kindOf(id); o.emptied == 0 && !k.simple() && !k.hasMembers() {
			s.emptied(id, at)
		}
	}
	s.upkeep.all = true
	s.buryOrphans(at, out)
	s.timer.Add(at.Now.Add(max(s.cfg.RetentionCheck, soon)), expiryCheck{})
}

// dropDeleted buries the offsets of topics that were deleted.
func (s *Shard) dropDeleted(d metadata.Delta, at Moment, out *Out) {
	if len(d.Deleted) == 0 {
		return
	}
	if s.upkeep.names == nil {
		s.upkeep.names = map[string]struct{}{}
	}
	for _, t := range d.Deleted {
		s.upkeep.names[t.Name] = struct{}{}
	}
	s.buryOrphans(at, out)
}

// orphansLeft goes on to bury offsets of deleted topics.
type orphansLeft struct{}

func (orphansLeft) due(s *Shard, at Moment, out *Out) { s.buryOrphans(at, out) }

func (s *Shard) buryOrphans(at Moment, out *Out) {
	n, done := s.bury(out, func(id string, o *offsets, dead func(t *topicOffsets, c *committed) bool) {
		for i := range o.topics {
			t := &o.topics[i]
			_, named := s.upkeep.names[t.name]
			if !named && !s.upkeep.all {
				continue
			}
			for j := range t.partitions {
				if c := &t.partitions[j]; s.orphan(t.name, named, c) && !dead(t, c) {
					return
				}
			}
		}
	})
	s.upkeep.stats.Orphaned += uint64(n.offsets)
	if !done {
		s.timer.Add(at.Now.Add(soon), orphansLeft{})
		return
	}
	s.upkeep.names, s.upkeep.all = nil, false
}

// orphan reports whether the topic that c was committed for was deleted; named says that
// a topic of its name was. A topic that the image does not know may be one that the image
// has forgotten: those offsets are only hidden, until they expire.
func (s *Shard) orphan(name string, named bool, c *committed) bool {
	if c.topic == (metadata.TopicID{}) {
		_, ok := s.image.Topic(name)
		return named || !ok
	}
	return s.image.Deleted(c.topic)
}

// expiryCheck is when expired offsets are looked for.
type expiryCheck struct{}

func (expiryCheck) due(s *Shard, at Moment, out *Out) {
	if s.postponed(expiryCheck{}, at) {
		return
	}
	n, done := s.bury(out, func(id string, o *offsets, dead func(t *topicOffsets, c *committed) bool) {
		if o.emptied == never {
			o.emptied = at.Wall
		}
		s.expiries(id, o, func(t *topicOffsets, c *committed, expires record.Timestamp) bool {
			return expires > at.Wall || dead(t, c)
		})
	})
	if n.offsets > 0 {
		s.upkeep.stats.Expired += uint64(n.offsets)
		out.Lines = append(out.Lines, Line{slog.LevelInfo, "committed offsets expired", []slog.Attr{
			slog.Int("offsets", n.offsets), slog.Int("groups", n.groups), slog.String("group", n.first),
		}})
	}
	wait := max(s.cfg.RetentionCheck, soon)
	if done {
		s.shrink()
	} else {
		wait = soon
	}
	s.timer.Add(at.Now.Add(wait), expiryCheck{})
}

// expiry is when the first offset of a group expires if nothing happens, or never.
func (s *Shard) expiry(id string) record.Timestamp {
	first := never
	if o := s.offsets[id]; o != nil {
		s.expiries(id, o, func(_ *topicOffsets, _ *committed, expires record.Timestamp) bool {
			first = min(first, expires)
			return true
		})
	}
	return first
}

// expiries tells when each offset of a group expires that ever does, as long as more
// returns true.
//
// What a client asked for counts first (before version 5 of OffsetCommit). Other offsets
// are kept for offsets.retention.minutes after their commit, and in a group that has had
// members also that long after the last of them left. As long as it has members, only
// those of topics expire that none of them subscribes to.
//
// Source: KIP-211.
func (s *Shard) expiries(id string, o *offsets, more func(t *topicOffsets, c *committed, expires record.Timestamp) bool) {
	k := s.kindOf(id)
	members := k.hasMembers()
	if members && !k.tellsTopics() {
		return
	}
	for i := range o.topics {
		t := &o.topics[i]
		topic, _ := s.image.Topic(t.name)
		subscribed := members && k.subscribes(t.name)
		for j := range t.partitions {
			c := &t.partitions[j]
			if subscribed && c.of(topic) || o.isUnstable(t.name, c.index) {
				continue
			}
			from := c.at
			if !members {
				from = max(from, o.emptied)
			}
			expires := after(from, s.cfg.Retention)
			if c.expires != record.NoTimestamp {
				expires = c.expires
			}
			if !more(t, c, expires) {
				return
			}
		}
	}
}

// buried is what bury did.
type buried struct {
	offsets, groups int
	first           string // group
}

// bury appends tombstones of all that find finds dead in the groups: by group, topic and
// partition. It stops, and is not done, when they are as much as half a batch holds: they
// need not be in one, and others have things to append, too. find goes on as long as dead
// returns true.
func (s *Shard) bury(out *Out, find func(id string, o *offsets, dead func(t *topicOffsets, c *committed) bool)) (n buried, done bool) {
	var ids []string
	for id, o := range s.offsets { //pawl:unordered sorted below
		find(id, o, func(*topicOffsets, *committed) bool {
			ids = append(ids, id)
			return false
		})
	}
	if len(ids) == 0 {
		return buried{}, true
	}
	slices.Sort(ids)
	n.first = ids[0]
	size := batchOverhead
	for _, id := range ids {
		before := n.offsets
		find(id, s.offsets[id], func(t *topicOffsets, c *committed) bool {
			r := Record{Key: encodeOffsetKey(offsetOf{id, t.name, c.index})}
			if size += r.sizeInBatch(); size > s.cfg.MaxRecordBytes/2 && n.offsets > 0 {
				return false
			}
			n.offsets++
			out.Records = append(out.Records, r)
			return true
		})
		if n.offsets > before {
			n.groups++
		}
		if size > s.cfg.MaxRecordBytes/2 {
			return n, false
		}
	}
	return n, true
}
