package share

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/isoduration"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	listOffsetsVersion = 7
	// The special timestamps of ListOffsets.
	latestTimestamp   = -1
	earliestTimestamp = -2
)

// lookUpStartOffset applies share.auto.offset.reset to a share partition that has no start offset, by a ListOffsets
// request to this node. No record is delivered before the result is stored, since the next leader would otherwise
// choose a later one.
func (ps *persister) lookUpStartOffset(p *sharePartition) {
	m := ps.m
	wanted := kmsg.NewListOffsetsRequestTopicPartition()
	wanted.Partition, wanted.CurrentLeaderEpoch = p.Partition, int32(p.leaderEpoch)
	wanted.Timestamp = resetTimestamp(m.groupConfig(p.Group).offsetReset, m.at.Time())
	req := kmsg.NewPtrListOffsetsRequest()
	req.Version = listOffsetsVersion
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: p.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{wanted}}}
	// If no record is recent enough, the group starts at what is now the end of the log.
	log, logErr := m.leaderLog(p)

	p.store.reading = true
	m.call(m.cfg.Self, wire.Request{Body: req}, func(resp kmsg.Response, err error) {
		if p.unloaded {
			return
		}
		p.store.reading = false
		if err != nil || logErr != nil {
			ps.retryLater(p, kerr.NotLeaderForPartition.Code)
			return
		}
		found := resp.(*kmsg.ListOffsetsResponse).Topics[0].Partitions[0]
		if found.ErrorCode != wire.CodeNone {
			ps.retryLater(p, found.ErrorCode)
			return
		}
		p.window.start = record.Offset(found.Offset)
		if found.Offset < 0 {
			p.window.start = log.HighWatermark
		}
		// The window is the delivery state of p's records. Raising its version marks a change that the share
		// coordinator must store, and touch makes the next Flush act on that.
		p.window.version++
		m.partitions.touch(p)
	})
}

// resetTimestamp returns the ListOffsets timestamp for a valid share.auto.offset.reset.
func resetTimestamp(strategy string, now record.Timestamp) int64 {
	if duration, ok := strings.CutPrefix(strategy, "by_duration:"); ok {
		millis, _ := isoduration.ParseMillis(duration)
		return max(int64(now)-millis, 0)
	}
	if strategy == "earliest" {
		return earliestTimestamp
	}
	return latestTimestamp
}
