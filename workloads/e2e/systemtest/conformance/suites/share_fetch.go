package suites

import (
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// This suite covers ShareFetch and ShareAcknowledge. It sends one random sequence of requests to both Kafka and pawl,
// and compares their responses. Two consumers, which need not be members of the share group, work on one partition.
// The sequence is over before a record lock can expire.
//
// Each consumer tracks the records that it holds from Kafka's responses, so that it can acknowledge them. The
// released records are tracked too, because the brokers may redeliver different numbers of them in one fetch.

func init() {
	register(d.Suite{Name: "share-fetch", Weight: 6, Run: runShareConsumers, Rules: shareFetchRules, Fields: map[string]d.Field{
		"ShareFetch.Topics.Partitions.AcquiredRecords": {Convert: listAcquired},
	}})
}

// situationLimitedRedelivery labels the fetches for which limitsRedelivery holds, so that rules can match them.
const situationLimitedRedelivery = "a fetch may get only some of the released records"

// shareFetchRules are the known differences between the brokers. docs/reference/compatibility.md explains each under its name.
// Diverges ends the sequence, because the brokers' states now differ. A Rare difference need not occur in a full run.
var shareFetchRules = []d.Rule{
	{Name: "share-empty-group", Field: "ShareFetch.ErrorCode", Kafka: "SHARE_SESSION_NOT_FOUND", Pawl: "INVALID_REQUEST",
		When: fetchesEmptyGroup},
	{Name: "share-redelivery-size", Field: "ShareFetch.Topics.Partitions.AcquiredRecords",
		When: inSituation(situationLimitedRedelivery), Diverges: true},
	{Name: "share-redelivery-size", Field: "ShareFetch.Topics.Partitions.Records", When: inSituation(situationLimitedRedelivery)},
	{Name: "share-first-response", Field: "ShareFetch.Topics", Kafka: d.Absent, Rare: true, When: opensSessionWithoutRecords},
	{Name: "share-repeated-offset", Field: "ShareAcknowledge.Topics.Partitions.ErrorCode", Kafka: "INVALID_RECORD_STATE", Pawl: "INVALID_REQUEST",
		When: repeatsOffset, Rare: true},
	{Name: "share-repeated-offset", Field: "ShareAcknowledge.Topics.Partitions.ErrorCode", Kafka: "NONE", Pawl: "INVALID_REQUEST",
		When: repeatsOffset, Diverges: true, Rare: true},
	{Name: "share-start-offset", Field: "DescribeShareGroupOffsets.Groups.Topics.Partitions.StartOffset", When: isLowerInKafka},
}

func fetchesEmptyGroup(diff d.Difference) bool {
	group := diff.Request.(*kmsg.ShareFetchRequest).GroupID
	return group != nil && *group == ""
}

func opensSessionWithoutRecords(diff d.Difference) bool {
	p := diff.PawlResponse.(*kmsg.ShareFetchResponse).Topics[0].Partitions[0]
	opensSession := diff.Request.(*kmsg.ShareFetchRequest).ShareSessionEpoch == openSessionEpoch
	return opensSession && p.ErrorCode == 0 && len(p.AcquiredRecords) == 0
}

// repeatsOffset matches an acknowledgement whose last batch begins where the one before it ends.
func repeatsOffset(diff d.Difference) bool {
	batches := diff.Request.(*kmsg.ShareAcknowledgeRequest).Topics[0].Partitions[0].AcknowledgementBatches
	n := len(batches)
	return n > 1 && batches[n-1].FirstOffset == batches[n-2].LastOffset
}

// Share session epochs with a special meaning.
const (
	openSessionEpoch  = 0
	closeSessionEpoch = -1
)

// allRecords is more than a sequence produces.
const allRecords = 500

// Values of ShareAcquireMode.
const (
	acquireBatchOptimized int8 = 0 // a fetch may exceed MaxRecords
	acquireRecordLimit    int8 = 1
)

// Acknowledge types.
const (
	ackGap int8 = iota
	ackAccept
	ackRelease
	ackReject
	ackRenew
)

// listAcquired lists each acquired offset with its delivery count, regardless of how they are grouped in ranges.
func listAcquired(value any) any {
	list := ""
	for _, r := range value.([]kmsg.ShareFetchResponseTopicPartitionAcquiredRecord) {
		for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
			list += fmt.Sprintf("%d:%d ", offset, r.DeliveryCount)
		}
	}
	return list
}

// shareConsumer is the client of one share session.
type shareConsumer struct {
	shareGroup
	id    string
	epoch int32 // of its next request
	// held has the delivery counts of the offsets that it has acquired, and released those of the offsets that
	// wait for another delivery. All consumers share released.
	held, released map[int64]int16
	deliveryLimit  int16
}

type acknowledgement = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// runShareConsumers sends 100 random requests.
func runShareConsumers(s *d.Sequence) {
	deliveryLimit := d.Pick[int16](s, 2, 5, 10)
	g := newShareGroup(s, []string{"t"}, "share.record.lock.duration.ms=60000", fmt.Sprint("share.delivery.count.limit=", deliveryLimit))
	var consumers []*shareConsumer
	released := map[int64]int16{}
	for i := range 2 {
		c := &shareConsumer{
			shareGroup:    g,
			id:            fmt.Sprint("consumer-", i),
			held:          map[int64]int16{},
			released:      released,
			deliveryLimit: deliveryLimit,
		}
		s.Cleanup(func() {
			s.SendUncompared(&kmsg.ShareAcknowledgeRequest{
				Version:           1,
				GroupID:           &g.group,
				MemberID:          &c.id,
				ShareSessionEpoch: closeSessionEpoch,
			})
		})
		consumers = append(consumers, c)
	}
	// A leader loads the partition's state during the first fetch, which therefore waits until it has a record.
	g.produce()
	first := consumers[0].fetchRequest()
	first.MaxWaitMillis, first.MinBytes = 30_000, 1
	consumers[0].sendFetch(first)
	for range 100 {
		c := d.Pick(s, consumers...)
		switch roll := s.IntN(100); {
		case roll < 20:
			g.produce()
		case roll < 50 || c.epoch == openSessionEpoch:
			c.fetch()
		case roll < 75:
			c.acknowledge(c.epoch, c.randomAcknowledgements(ackAccept, ackRelease, ackRelease, ackReject, ackGap, ackRenew))
		case roll < 82:
			c.acknowledgeInvalid()
		case roll < 89:
			c.fetchInvalid()
		case roll < 92:
			c.close()
		default:
			g.describeStartOffsets()
		}
	}
}

func (g shareGroup) produce() {
	req := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: adminTimeoutMillis}
	sendBatches(g.Sequence, req, batchTarget{g.topics[0], 0, newTestBatch(g.Sequence)})
}

// fetchRequest returns a valid fetch that does not wait.
func (c *shareConsumer) fetchRequest() *kmsg.ShareFetchRequest {
	req := d.New[kmsg.ShareFetchRequest](c.Sequence)
	req.GroupID = &c.group
	req.MemberID = &c.id
	req.ShareSessionEpoch = c.epoch
	req.MaxBytes = 1 << 20
	req.MaxRecords = d.Pick[int32](c.Sequence, 1, 3, allRecords)
	req.BatchSize = d.Pick[int32](c.Sequence, 2, allRecords)
	req.ShareAcquireMode = d.Pick(c.Sequence, acquireBatchOptimized, acquireRecordLimit)
	req.Topics = []kmsg.ShareFetchRequestTopic{{TopicID: c.topics[0].ID, Partitions: []kmsg.ShareFetchRequestTopicPartition{{}}}}
	return req
}

// fetch sends a valid fetch, sometimes with acknowledgements. It releases nothing, because the fetch could
// then acquire those records or not.
func (c *shareConsumer) fetch() {
	req := c.fetchRequest()
	if isBatchOptimized(req) && len(c.released) > 0 && c.Chance(90) {
		req.MaxRecords = allRecords // usually avoid share-redelivery-size, which would end the sequence
	}
	if c.limitsRedelivery(req) {
		c.Situation = situationLimitedRedelivery
		defer func() { c.Situation = "" }()
	}
	switch {
	case c.epoch == openSessionEpoch: // must name the partition, and must not acknowledge
	case c.Chance(30):
		req.Topics = nil // the session has the partition
	case c.Chance(50):
		p := &req.Topics[0].Partitions[0]
		for _, b := range c.randomAcknowledgements(ackAccept, ackReject) {
			p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
		}
	}
	c.sendFetch(req)
}

func isBatchOptimized(req *kmsg.ShareFetchRequest) bool {
	return req.Version < 2 || req.ShareAcquireMode == acquireBatchOptimized
}

// limitsRedelivery reports whether the brokers may choose how many of the released records req gets: because it may
// exceed MaxRecords, or because one has used up half of its deliveries.
func (c *shareConsumer) limitsRedelivery(req *kmsg.ShareFetchRequest) bool {
	for _, deliveries := range c.released {
		if (isBatchOptimized(req) && req.MaxRecords < allRecords) || 2*deliveries >= c.deliveryLimit {
			return true
		}
	}
	return false
}

// fetchInvalid sends a fetch with one invalid field.
func (c *shareConsumer) fetchInvalid() {
	s := c.Sequence
	req := c.fetchRequest()
	switch s.IntN(5) {
	case 0:
		req.GroupID = d.Pick(s, nil, new(""))
	case 1:
		req.MemberID = d.Pick(s, nil, new(""), new("unknown"))
	case 2:
		req.ShareSessionEpoch = d.Pick(s, c.epoch+1, -2)
	case 3:
		req.ShareSessionEpoch = openSessionEpoch
		req.Topics[0].Partitions[0].AcknowledgementBatches = []kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{{
			AcknowledgeTypes: []int8{ackAccept},
		}}
	case 4:
		req.Version, req.IsRenewAck = 2, true // invalid, because a renewal's fetch limits must be zero
	}
	c.sendFetch(req)
}

// sendFetch sends a fetch and, if it succeeds, updates the session epoch and the held records.
func (c *shareConsumer) sendFetch(req *kmsg.ShareFetchRequest) {
	resp := c.Send(req).(*kmsg.ShareFetchResponse)
	if resp.ErrorCode != 0 {
		return
	}
	c.epoch++
	for _, t := range req.Topics {
		for _, b := range t.Partitions[0].AcknowledgementBatches {
			c.forget(acknowledgement(b))
		}
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			for _, r := range p.AcquiredRecords {
				for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
					c.held[offset] = r.DeliveryCount
					delete(c.released, offset)
				}
			}
		}
	}
}

// randomAcknowledgements acknowledges some of the held records, with the given types.
func (c *shareConsumer) randomAcknowledgements(types ...int8) (batches []acknowledgement) {
	for _, offset := range slices.Sorted(maps.Keys(c.held)) {
		last := len(batches) - 1
		ackType := d.Pick(c.Sequence, types...)
		switch {
		case c.Chance(30): // keep holding this record
		case last >= 0 && batches[last].LastOffset == offset-1:
			batches[last].LastOffset++
			batches[last].AcknowledgeTypes = append(batches[last].AcknowledgeTypes, ackType)
		default:
			batches = append(batches, acknowledgement{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{ackType}})
		}
	}
	for i := range batches {
		if c.Chance(40) { // one type for the whole range
			batches[i].AcknowledgeTypes = batches[i].AcknowledgeTypes[:1]
		}
	}
	return batches
}

// forget drops the records that a successful acknowledgement has given up.
func (c *shareConsumer) forget(b acknowledgement) {
	for offset := b.FirstOffset; offset <= b.LastOffset; offset++ {
		// A batch has either one type for each offset, or one for all.
		ackType := b.AcknowledgeTypes[min(int(offset-b.FirstOffset), len(b.AcknowledgeTypes)-1)]
		if deliveries, ok := c.held[offset]; ok && ackType == ackRelease && deliveries < c.deliveryLimit {
			c.released[offset] = deliveries
		}
		if ackType != ackRenew {
			delete(c.held, offset)
		}
	}
}

// acknowledge sends a ShareAcknowledge with the given session epoch, and updates c from the response.
func (c *shareConsumer) acknowledge(epoch int32, batches []acknowledgement) {
	req := d.New[kmsg.ShareAcknowledgeRequest](c.Sequence)
	req.GroupID = &c.group
	req.MemberID = &c.id
	req.ShareSessionEpoch = epoch
	req.IsRenewAck = slices.ContainsFunc(batches, func(b acknowledgement) bool { return slices.Contains(b.AcknowledgeTypes, ackRenew) })
	if len(batches) > 0 {
		req.Topics = []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID: c.topics[0].ID, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{AcknowledgementBatches: batches}},
		}}
	}
	resp := c.Send(req).(*kmsg.ShareAcknowledgeResponse)
	if resp.ErrorCode == kerr.InvalidShareSessionEpoch.Code {
		return
	}
	c.epoch = epoch + 1
	if len(resp.Topics) > 0 && resp.Topics[0].Partitions[0].ErrorCode == 0 {
		for _, b := range batches {
			c.forget(b)
		}
	}
}

// acknowledgeInvalid sends valid acknowledgements with a wrong epoch, or followed by an invalid one.
func (c *shareConsumer) acknowledgeInvalid() {
	s := c.Sequence
	batches := c.randomAcknowledgements(ackAccept)
	if s.Chance(20) {
		c.acknowledge(d.Pick(s, openSessionEpoch, c.epoch+1), batches)
		return
	}
	offset := s.Int64N(40)
	c.acknowledge(c.epoch, append(batches, d.Pick(s,
		acknowledgement{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{ackAccept}}, // probably not held
		acknowledgement{
			FirstOffset:      offset,
			LastOffset:       offset,
			AcknowledgeTypes: d.Pick(s, nil, []int8{5}, []int8{-1}, []int8{ackAccept, ackAccept}),
		},
		acknowledgement{FirstOffset: offset + 1, LastOffset: offset, AcknowledgeTypes: []int8{ackAccept}},
	)))
}

// close ends the session. It releases the held records itself, because Kafka responds before it has done so.
func (c *shareConsumer) close() {
	var batches []acknowledgement
	for _, offset := range slices.Sorted(maps.Keys(c.held)) {
		batches = append(batches, acknowledgement{FirstOffset: offset, LastOffset: offset, AcknowledgeTypes: []int8{ackRelease}})
	}
	c.acknowledge(closeSessionEpoch, batches)
	c.id += "r" // so that Kafka's late release cannot affect the next session
}
