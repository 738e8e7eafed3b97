package partition

import (
	"log/slog"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
)

// ISRChanges tracks the AlterPartition requests that await the controller's response
// (KIP-497, KIP-903). A request carries proposals, each of which is the new ISR for a partition that this broker leads.
type ISRChanges struct {
	// lastSeq is the sequence number of the latest request.
	lastSeq uint64
	// inFlight holds the proposals of each pending request, by sequence number.
	inFlight map[uint64][]ISRProposal
}

// NewRequest builds an AlterPartition request for the proposals. It also returns the request's sequence number,
// which the caller passes to HandleResponse with the response.
func (a *ISRChanges) NewRequest(
	self metadata.NodeID, epoch metadata.BrokerEpoch, proposals []ISRProposal,
) (uint64, *kmsg.AlterPartitionRequest) {
	if a.inFlight == nil {
		a.inFlight = make(map[uint64][]ISRProposal)
	}
	// A partition whose state has changed twice has two proposals. The controller would reject the later as a duplicate.
	latest := make(map[storage.LogID]ISRProposal, len(proposals))
	for _, p := range proposals {
		latest[p.Log] = p
	}
	proposals = slices.DeleteFunc(slices.Clone(proposals), func(p ISRProposal) bool { return p.PartitionEpoch != latest[p.Log].PartitionEpoch })
	a.lastSeq++
	a.inFlight[a.lastSeq] = proposals
	req := kmsg.NewPtrAlterPartitionRequest()
	req.Version = 3
	req.BrokerID, req.BrokerEpoch = int32(self), int64(epoch)
	topicIndex := make(map[metadata.TopicID]int)
	for _, p := range proposals {
		i, ok := topicIndex[p.Log.Topic]
		if !ok {
			i = len(req.Topics)
			topicIndex[p.Log.Topic] = i
			t := kmsg.NewAlterPartitionRequestTopic()
			t.TopicID = p.Log.Topic
			req.Topics = append(req.Topics, t)
		}
		reqPartition := kmsg.NewAlterPartitionRequestTopicPartition()
		reqPartition.Partition = p.Log.Partition
		reqPartition.LeaderEpoch, reqPartition.PartitionEpoch = int32(p.LeaderEpoch), int32(p.PartitionEpoch)
		for _, m := range p.ISR {
			b := kmsg.NewAlterPartitionRequestTopicPartitionNewEpochISR()
			b.BrokerID, b.BrokerEpoch = int32(m.Node), int64(m.Epoch)
			reqPartition.NewEpochISR = append(reqPartition.NewEpochISR, b)
		}
		if p.Declares {
			wire.SetTag(&reqPartition.UnknownTags, wire.TagMaxBehind, int64(p.MaxBehind))
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, reqPartition)
	}
	return a.lastSeq, req
}

// HandleResponse passes the outcome of each proposal in request seq to the table. If there was no response, resp is
// nil and err says why.
func (a *ISRChanges) HandleResponse(t *Table, seq uint64, resp *kmsg.AlterPartitionResponse, err error, at EventTime, out *Output) {
	type partitionKey struct {
		topic metadata.TopicID
		index int32
	}
	// TopidID, below, is kmsg's spelling of the topic id.
	results := make(map[partitionKey]*kmsg.AlterPartitionResponseTopicPartition)
	if resp != nil {
		err = wire.ErrorOf(resp.ErrorCode)
		for i := range resp.Topics {
			for j := range resp.Topics[i].Partitions {
				p := &resp.Topics[i].Partitions[j]
				results[partitionKey{resp.Topics[i].TopidID, p.Partition}] = p
			}
		}
	}
	var rejected []ISRProposal
	var reason error
	for _, p := range a.inFlight[seq] {
		// A partition that the response omits has an unknown outcome.
		outcome := err
		if outcome == nil {
			outcome = wire.ErrUnknown
			if result := results[partitionKey{p.Log.Topic, p.Log.Partition}]; result != nil {
				outcome = wire.ErrorOf(result.ErrorCode)
			}
		}
		if isRejected := t.HandleISROutcome(p, outcome, at, out); isRejected {
			rejected = append(rejected, p)
			reason = outcome
		}
	}
	delete(a.inFlight, seq)
	if len(rejected) > 0 { // one message for what may be thousands of partitions
		t.catalog.Partition(rejected[0].Log).Log(out, slog.LevelWarn, "controller rejected ISR changes",
			slog.Int("partitions", len(rejected)), slog.String("err", reason.Error()))
	}
}

// ControllerChanged abandons the pending requests after a controller change. The former controller
// may have applied them.
func (a *ISRChanges) ControllerChanged(t *Table, at EventTime, out *Output) {
	for _, seq := range slices.Sorted(maps.Keys(a.inFlight)) {
		a.HandleResponse(t, seq, nil, wire.ErrPeerGone, at, out)
	}
}
