package link

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// deletedHere counts the offsets that the mirror has copied and deleted, and the source still has. It follows loadStarts.
func (p *pair) deletedHere() int64 {
	return int64(max(p.start-max(p.sourceStart, p.checkpoint.SkipTo), 0))
}

func (p *pair) describeStarts() string {
	return fmt.Sprintf("starts at offset %d here, and at %d on the source", p.start, p.sourceStart)
}

const wouldKeep = ", although its present retention would keep those records"

// checkStarts reports each mirror that has deleted offsets which the source still has. That is normal if they have
// expired, since the two delete whole segments at different times. Otherwise the retention was lower for a while, and
// they are lost.
func (s *session) checkStarts(pairs []*pair, report func(p *pair, lost bool)) {
	const clockSkewMillis = 60_000
	shorter := where(healthy(pairs), func(p *pair) bool { return p.deletedHere() > 0 })
	for _, pairs := range kclient.GroupBy(shorter, func(p *pair) string { return p.topic.Name }) {
		config, retained := s.config(pairs[0]), queryStart
		if config.Delete && config.RetentionMillis >= 0 {
			retained.Timestamp = max(int64(s.env.Wall())-config.RetentionMillis+clockSkewMillis, 0)
		}
		var routes []kclient.Route
		for _, p := range pairs {
			routes = append(routes, p.source.Route)
		}
		listed, _ := s.source.ListOffsets(routes, retained) // each entry has its error too
		for i, p := range pairs {
			s.onSource().fail(p, listed[i].Err)
			first := record.Offset(listed[i].Offset)
			lost := first >= 0 && first < p.start && !s.mayBeFull(p, config) && s.lacksRecord(p, first, retained.Timestamp)
			if p.err == nil {
				report(p, lost)
			}
		}
	}
}

// mayBeFull reports whether a mirror's retention.bytes can explain a deletion, which leaves about that many.
func (s *session) mayBeFull(p *pair, config metadata.TopicConfig) bool {
	if !config.Delete || config.RetentionBytes < 0 {
		return false
	}
	resp, err := kclient.Send[*kmsg.DescribeLogDirsResponse](s.dest, p.mirror.Leader, &kmsg.DescribeLogDirsRequest{
		Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: p.topic.Name, Partitions: []int32{p.mirror.Partition}}},
	})
	if s.onMirror().fail(p, err) {
		return true
	}
	for _, dir := range resp.Dirs {
		if len(dir.Topics) > 0 && len(dir.Topics[0].Partitions) > 0 && !dir.Topics[0].Partitions[0].IsFuture {
			size := dir.Topics[0].Partitions[0].Size
			if remote := s.env.Image().RemoteLog(p.topic.ID, p.mirror.Partition); remote != nil {
				size = max(size, remote.SizeBytes()) // the two overlap, and the larger has at least half
			}
			// Compaction may have shrunk it since. That excuses only a limit which was chosen here, and which a new copy
			// would therefore reach again.
			const setting = "retention.bytes"
			isOwn := s.spec.Settings[setting] != "" || slices.Contains(p.topic.Mirror.Local, setting)
			return size >= config.RetentionBytes/2 || config.Compact && isOwn && size > 0
		}
	}
	return s.onMirror().fail(p, kclient.ErrIncomplete)
}

// lacksRecord reports whether the source's next committed record is below the mirror's start, and no older than
// sinceMillis. Offsets alone do not tell, since the gaps in place of markers and aborted records expire early.
func (s *session) lacksRecord(of *pair, from record.Offset, sinceMillis int64) bool {
	for of.err == nil && from < of.start {
		before := from
		if fetched := s.readNext(s.onSource(), []*pair{of}, map[*pair]*comparison{of: {Next: from}})[of]; fetched != nil {
			for reader := newRecordReader(fetched); from < of.start; {
				entry, next := reader.read(from)
				if entry != nil {
					return int64(entry.Timestamp) >= sinceMillis
				}
				if next == from {
					break
				}
				from = next
			}
		}
		if from == before {
			of.fail(retriablef("the source returns no committed records at offset %d", from))
		}
	}
	return false
}

// startCheck has all on which a result of checkStarts depends, but the time.
type startCheck struct {
	topic                           metadata.TopicID
	index                           int32
	start, sourceStart              record.Offset
	deletes                         bool
	retentionMillis, retentionBytes int64
}

// findLostStarts runs checkStarts in a periodic round, which remembers the results, since they may take a fetch.
func (s *recordChecks) findLostStarts(followed []*metadata.Topic) (err error) {
	if s.mode != periodicSync || s.brief {
		return nil
	}
	both, pairs := s.followedPairs(followed)
	both.loadStarts(pairs)
	checks, known := map[*pair]startCheck{}, s.memory.lostStarts
	s.memory.lostStarts = map[startCheck]bool{}
	report := func(p *pair, lost bool) {
		if s.memory.lostStarts[checks[p]] = lost; lost {
			s.block(fmt.Sprint("partition ", p.mirror.TopicPartition), "%s%s; %s", p.describeStarts(), wouldKeep, recopyAdvice)
		}
	}
	var changed []*pair
	for _, p := range where(healthy(pairs), func(p *pair) bool { return p.deletedHere() > 0 }) {
		config := both.config(p)
		checks[p] = startCheck{p.topic.ID, p.mirror.Partition, p.start, p.sourceStart, config.Delete, config.RetentionMillis, config.RetentionBytes}
		if lost, ok := known[checks[p]]; ok {
			report(p, lost)
		} else {
			changed = append(changed, p)
		}
	}
	both.checkStarts(changed, report)
	for _, p := range changed { // the fetchers report a partition that is unavailable
		err = cmp.Or(err, p.err)
	}
	return err
}
