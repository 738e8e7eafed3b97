package transaction

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/partition/producer"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// modelPartition is a partition of the model's topic, with production producer state.
type modelPartition struct {
	producers producer.State
	end       record.Offset
	// open has the transaction that each producer has written to and no marker has ended, as an index of model.decisions.
	open map[record.ProducerID]int
}

func (p *modelPartition) append(b producer.Batch) {
	b.Base, b.Next, b.First, b.Transactional = p.end, p.end+1, -1, true
	p.producers.Add(b, 0)
	p.end++
}

// write appends a record of the transaction that is ongoing in the coordinator's committed log.
func (m *model) write(index int32, owner Producer) {
	m.readLog()
	p := &m.partitions[index]
	txn, isOpen := p.open[owner.ID]
	m.Require(!isOpen || txn == len(m.decisions), "%v writes to partition %d before the marker of its previous transaction", owner, index)
	m.Require(m.durable.status == ongoing && m.durable.hasPartition(Partition{"t", index}), "partition %d is added, but the log has %+v", index, m.durable)
	m.Require(owner.Epoch >= p.producers.Status(owner.ID).Epoch, "partition %d has fenced the owner %v", index, owner)
	p.append(producer.Batch{ID: owner.ID, Epoch: owner.Epoch})
	p.open[owner.ID] = len(m.decisions)
}

// writeMarkers serves a request as a leader does. With faults, each marker may be lost in a change of leader, or
// survive one without an acknowledgement.
func (m *model) writeMarkers(req kmsg.Request, faults bool) kmsg.Response {
	m.readLog()
	resp := wire.ErrorResponse(req, nil).(*kmsg.WriteTxnMarkersResponse)
	for i, marker := range req.(*kmsg.WriteTxnMarkersRequest).Markers {
		decision, _ := wire.GetTag(&marker.UnknownTags, tagDecision)
		b := producer.Batch{ID: record.ProducerID(marker.ProducerID), Epoch: record.ProducerEpoch(marker.ProducerEpoch), IsMarker: true}
		b.Marker = record.Marker{Commit: marker.Committed, CoordinatorEpoch: marker.CoordinatorEpoch, Decision: record.Offset(decision)}
		for j, index := range marker.Topics[0].Partitions {
			resp.Markers[i].Topics[0].Partitions[j].ErrorCode = wire.Code(m.writeMarker(&m.partitions[index], b, faults && m.OneIn(3)))
		}
	}
	return resp
}

func (m *model) writeMarker(p *modelPartition, b producer.Batch, changesLeader bool) error {
	txn, isOpen := p.open[b.ID]
	duplicate, err := p.producers.CheckMarker(b)
	if duplicate || err != nil {
		m.Reached("late marker in the next transaction", isOpen)
		return err
	}
	if p.append(b); changesLeader && m.OneIn(2) {
		m.Reached("truncated marker", isOpen)
		p.end--
	} else if isOpen {
		m.Require(txn < len(m.decisions), "%+v ends a transaction that is not decided", b)
		m.Require(b.Marker.Commit == m.decisions[txn], "%+v contradicts the decision", b)
		delete(p.open, b.ID)
	}
	if !changesLeader {
		return nil
	}
	p.producers, err = producer.RestoreParts(p.producers.Snapshot(), nil, 0)
	m.Require(err == nil, "restore: %v", err)
	p.producers.Truncate(p.end)
	return replica.ErrNotLeader
}

func (m *model) hasOpen() bool {
	return slices.ContainsFunc(m.partitions[:], func(p modelPartition) bool { return len(p.open) > 0 })
}
