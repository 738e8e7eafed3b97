package partition

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Alterations tracks the AlterPartition requests that await the controller's response
// (KIP-497, KIP-903).
type Alterations struct {
	// last is the sequence number of the latest request.
	last uint64
	// open holds the proposals of each pending request, by sequence number.
	open map[uint64][]ISRProposal
}

// Ask builds an AlterPartition request for the proposals. It also returns the request's sequence number,
// which the caller passes to Altered with the response.
func (a *Alterations) Ask(self metadata.NodeID, epoch metadata.BrokerEpoch, proposals []ISRProposal) (uint64, *kmsg.AlterPartitionRequest) {
	if a.open == nil {
		a.open = make(map[uint64][]ISRProposal)
	}
	a.last++
	a.open[a.last] = proposals
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version, req.BrokerID, req.BrokerEpoch = 3, int32(self), int64(epoch)
	topics := make(map[metadata.TopicID]int)
	for _, p := range proposals {
		i, ok := topics[p.Log.Topic]
		if !ok {
			i = len(req.Topics)
			topics[p.Log.Topic] = i
			t := kmsg.NewAlterPartitionRequestTopic()
			t.TopicID = p.Log.Topic
			req.Topics = append(req.Topics, t)
		}
		rp := kmsg.NewAlterPartitionRequestTopicPartition()
		rp.Partition, rp.LeaderEpoch, rp.PartitionEpoch = p.Log.Partition, int32(p.LeaderEpoch), int32(p.PartitionEpoch)
		for _, m := range p.ISR {
			b := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
			b.BrokerID, b.BrokerEpoch = int32(m.Node), int64(m.Epoch)
			rp.NewEpochISR = append(rp.NewEpochISR, b)
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, rp)
	}
	return a.last, req
}

// Altered passes the outcome of each proposal in request seq to the table. If there was no response, resp is
// nil and err says why.
func (a *Alterations) Altered(t *Table, seq uint64, resp *kmsg.AlterPartitionResponse, err error, at Moment, out *Out) {
	type place struct {
		topic metadata.TopicID
		index int32
	}
	results := make(map[place]*kmsg.AlterPartitionResponseTopicPartition)
	if resp != nil {
		err = wire.ErrorOf(resp.ErrorCode)
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				p := &resp.Topics[i].Partitions[j]
				results[place{resp.Topics[i].TopidID, p.Partition}] = p
			}
		}
	}
	var rejected []ISRProposal
	var reason error
	for _, p := range a.open[seq] {
		// An error of the whole request takes precedence over that of the partition. A partition that the
		// response omits has an unknown outcome.
		why := err
		if answer := results[place{p.Log.Topic, p.Log.Partition}]; why == nil && answer == nil {
			why = wire.ErrUnknown
		} else if why == nil {
			why = wire.ErrorOf(answer.ErrorCode)
		}
		if t.ISRDecided(p, why, at, out) { // applies the outcome, and reports whether it is a rejection
			rejected, reason = append(rejected, p), why
		}
	}
	delete(a.open, seq)
	if len(rejected) > 0 { // one message for what may be thousands of partitions
		out.Lines = append(out.Lines, Line{Level: slog.LevelWarn, Text: "controller rejected ISR changes",
			Attrs: append(t.partition(rejected[0].Log).attrs(), slog.Int("partitions", len(rejected)), slog.String("err", reason.Error()))})
	}
}

// Moved abandons the pending requests after a controller change. The former controller
// may have applied them.
func (a *Alterations) Moved(t *Table, at Moment, out *Out) {
	for _, seq := range slices.Sorted(maps.Keys(a.open)) {
		a.Altered(t, seq, nil, wire.ErrPeerGone, at, out)
	}
}
