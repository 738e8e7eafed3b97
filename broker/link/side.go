package link

import (
	"cmp"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/storage/record"
)

// side reads the logs of many pairs on one of the two clusters, with one request to each leader.
type side struct {
	name     string
	client   *kclient.Client
	endpoint func(*pair) endpoint
	fetch    func(*kclient.Client, logcopy.FetchOptions, ...logcopy.Position) ([]*logcopy.Fetched, time.Duration, error)
}

func (s *session) onSource() side {
	return side{"source", s.source, func(p *pair) endpoint { return p.source }, s.reader().Fetch}
}

func (s *session) onMirror() side {
	return side{"mirror", s.dest, func(p *pair) endpoint { return p.mirror }, logcopy.Fetch}
}

// fail records an error of this side, and reports whether there was one.
func (s side) fail(p *pair, err error) bool {
	if err != nil {
		p.fail(fmt.Errorf("%s: %w", s.name, err))
	}
	return err != nil
}

// eachLeader calls task concurrently, with the healthy pairs of each leader.
func (s side) eachLeader(pairs []*pair, task func(leader int32, pairs []*pair)) {
	groups := kclient.GroupBy(healthy(pairs), func(p *pair) int32 { return s.endpoint(p).Leader })
	_ = kclient.ForEach(s.client.Runtime, len(groups), kclient.MaxInFlight, func(i int) error {
		task(s.endpoint(groups[i][0]).Leader, groups[i])
		return nil
	})
}

var (
	queryStart         = kclient.OffsetQuery{Timestamp: kclient.Earliest}
	queryStable        = kclient.OffsetQuery{Timestamp: kclient.Latest, Isolation: kclient.ReadCommitted}
	queryHighWatermark = kclient.OffsetQuery{Timestamp: kclient.Latest}
)

// list passes an offset of each pair to use.
func (s side) list(pairs []*pair, query kclient.OffsetQuery, use func(*pair, record.Offset)) {
	pairs = healthy(pairs)
	var routes []kclient.Route
	for _, p := range pairs {
		routes = append(routes, s.endpoint(p).Route)
	}
	listed, _ := s.client.ListOffsets(routes, query) // each entry has its error too
	for i, o := range listed {
		if !s.fail(pairs[i], cmp.Or(o.Err, checkOffset(o.Offset))) {
			use(pairs[i], record.Offset(o.Offset))
		}
	}
}

func checkOffset(offset int64) error {
	if offset < 0 || offset > backupwire.MaxOffset {
		return retriablef("offset %d is outside the supported range, 0 to %d", offset, int64(backupwire.MaxOffset))
	}
	return nil
}

// epochEnds passes to use the log's last leader epoch up to a given one, and where it ends (KIP-279). Calls of use for
// different leaders are concurrent.
func (s side) epochEnds(pairs []*pair, epochOf func(*pair) record.LeaderEpoch, use func(*pair, record.LeaderEpoch, record.Offset)) {
	s.eachLeader(pairs, func(leader int32, pairs []*pair) {
		req := &kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1}
		for _, topic := range kclient.GroupBy(pairs, func(p *pair) string { return p.topic.Name }) {
			t := kmsg.OffsetForLeaderEpochRequestTopic{Topic: topic[0].topic.Name}
			for _, p := range topic {
				t.Partitions = append(t.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
					Partition: p.mirror.Partition, CurrentLeaderEpoch: int32(s.endpoint(p).epoch), LeaderEpoch: int32(epochOf(p)),
				})
			}
			req.Topics = append(req.Topics, t)
		}
		resp, err := kclient.Send[*kmsg.OffsetForLeaderEpochResponse](s.client, leader, req)
		found := map[kclient.TopicPartition]kmsg.OffsetForLeaderEpochResponseTopicPartition{}
		if err == nil {
			for _, t := range resp.Topics {
				for _, p := range t.Partitions {
					found[kclient.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p
				}
			}
		}
		for _, p := range pairs {
			switch entry, ok := found[p.mirror.TopicPartition]; {
			case !ok:
				s.fail(p, cmp.Or(err, kclient.ErrIncomplete))
			case entry.ErrorCode != 0:
				s.fail(p, kerr.ErrorForCode(entry.ErrorCode))
			case entry.EndOffset < 0:
				s.fail(p, retriablef("node %d does not know leader epoch %d; it is out of date, or was restored from a backup", leader, epochOf(p)))
			default:
				use(p, record.LeaderEpoch(entry.LeaderEpoch), record.Offset(entry.EndOffset))
			}
		}
	})
}

// logEnds passes to use each log end offset, which counts the records above the high watermark too.
func (s side) logEnds(pairs []*pair, use func(*pair, record.Offset)) {
	current := func(p *pair) record.LeaderEpoch { return s.endpoint(p).epoch }
	s.epochEnds(pairs, current, func(p *pair, _ record.LeaderEpoch, end record.Offset) { use(p, end) })
}

// partitionsPerFetch is how many partitions with a backlog fill a response.
const partitionsPerFetch = 8

// fetchOptions describes a read of committed records that does not wait for new ones.
func (t Tuning) fetchOptions(maxBytes int32) logcopy.FetchOptions {
	return logcopy.FetchOptions{
		FetchOptions:      kclient.FetchOptions{MaxBytes: maxBytes, MaxWait: t.FetchWait, Isolation: kclient.ReadCommitted},
		PartitionMaxBytes: max(min(maxBytes, t.FetchBytes/partitionsPerFetch), 1),
	}
}
