package link

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/storage/record"
)

// probeLoop asks the source what its fetch responses do not tell about the partitions that the broker leads.
func (r *runner) probeLoop() {
	for r.sleep(r.env.Tuning.SyncInterval) {
		var led []*ledPartition
		r.env.locked(func() { led = r.led })
		if r.readDeleteRetention(led) == nil {
			r.nameStalls(led)
		}
	}
}

// watch is a period in which a topic's delete.retention.ms was read regularly. It ends when the next reading is overdue.
type watch struct{ since, until record.Timestamp }

func (w watch) covers(from, to record.Timestamp) bool { return w.since <= from && to < w.until }

func (w *watch) extend(now record.Timestamp, interval time.Duration) {
	if now >= w.until {
		w.since = now
	}
	w.until = now + record.Timestamp(2*interval.Milliseconds())
}

// readDeleteRetention updates ledPartition.deleteRetentionMillis, unless the source refuses to tell it.
func (r *runner) readDeleteRetention(led []*ledPartition) error {
	const setting = "delete.retention.ms"
	for topics := range slices.Chunk(kclient.GroupBy(led, func(l *ledPartition) string { return l.topic.Name }), entriesPerRequest) {
		req := &kmsg.DescribeConfigsRequest{}
		for _, topic := range topics {
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic[0].topic.Name, ConfigNames: []string{setting}})
		}
		resp, err := kclient.Send[*kmsg.DescribeConfigsResponse](r.source, kclient.AnyNode, req)
		if err != nil {
			return err
		}
		values := map[string]int64{}
		for _, resource := range resp.Resources {
			for _, c := range resource.Configs {
				if millis, err := strconv.ParseInt(*cmp.Or(c.Value, new("")), 10, 64); err == nil && c.Name == setting {
					values[resource.ResourceName] = max(millis, 1)
				}
			}
		}
		r.env.locked(func() {
			for _, l := range slices.Concat(topics...) {
				if millis, ok := values[l.topic.Name]; ok {
					l.deleteRetentionMillis = millis
					l.watched.extend(r.env.Wall(), r.env.Tuning.SyncInterval)
				}
			}
		})
	}
	return nil
}

// nameStalls finds out what holds back the copies that have been waiting at the source's last stable offset.
func (r *runner) nameStalls(led []*ledPartition) {
	lookups := 0
	for _, l := range led {
		var last pair
		var isNew bool
		r.env.locked(func() {
			last = l.last
			isNew = l.stall() == "" && last.end == last.sourceStable && last.end < last.sourceEnd && r.env.Now().Sub(l.caughtUpAt) > r.env.Tuning.SyncInterval
		})
		if isNew {
			cause := r.describeUnstable(&last, lookups)
			lookups++
			r.env.locked(func() { l.stalledBy, l.stalledAt = cause, last.sourceStable })
		}
	}
}

// stall describes what the copy is waiting for, or returns "". It needs Env.Lock.
func (l *ledPartition) stall() string {
	if l.stalledBy == "" || l.stalledAt != l.last.sourceStable || l.last.sourceStable >= l.last.sourceEnd {
		return ""
	}
	return fmt.Sprintf("waits for %s on the source, from offset %d", l.stalledBy, l.stalledAt)
}

// describeUnstable names what holds back the source's last stable offset. It asks only for the first few partitions.
func (s *session) describeUnstable(pair *pair, earlier int) string {
	const maxLookups, unknown = 10, "an open transaction or unreplicated records"
	if earlier >= maxLookups {
		return unknown
	}
	topics := []kmsg.DescribeProducersRequestTopic{{Topic: pair.topic.Name, Partitions: []int32{pair.source.Partition}}}
	resp, err := kclient.Send[*kmsg.DescribeProducersResponse](s.source, pair.source.Leader, &kmsg.DescribeProducersRequest{Topics: topics})
	if err == nil && len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1 {
		for _, producer := range resp.Topics[0].Partitions[0].ActiveProducers {
			if first := record.Offset(producer.CurrentTxnStartOffset); first >= 0 && first <= pair.sourceStable {
				return fmt.Sprintf("an open transaction of producer %d", producer.ProducerID)
			}
		}
	}
	return unknown
}
