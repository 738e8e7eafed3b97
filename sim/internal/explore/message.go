package explore

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/storage/record"
)

// An entry is a record in a log. Values are numbered from 1 in the order of production, so executions that differ only
// in the values of their records have the same states.
type entry struct {
	epoch uint8
	value uint8
}

func (e entry) String() string { return fmt.Sprintf("%c%d", 'a'+e.value-1, e.epoch) }

func formatLog(log []entry) string { return strings.Trim(fmt.Sprint(log), "[]") }

// hasPrefix reports whether log begins with the records of prefix.
func hasPrefix(log, prefix []entry) bool {
	return len(prefix) <= len(log) && slices.Equal(prefix, log[:len(prefix)])
}

type messageKind uint8

const (
	noMessage messageKind = iota

	// From a follower to its leader.
	fetchRequest
	progressReport

	// From a leader to a follower. They repeat the fields of the request.
	fetchedRecords
	fetchDiverges
	mayDiscardLog

	// From a broker to the controller.
	proposal
	damageReport
	logReport

	// From the controller to a leader. It repeats the fields of the proposal.
	rejection
)

// corruptOffset is the fetch offset of a follower whose log is corrupt.
const corruptOffset record.Offset = -1

// A message passes between brokers, or between a broker and the controller.
type message struct {
	kind           messageKind
	from, to       metadata.NodeID
	brokerEpoch    metadata.BrokerEpoch // of the broker that began the exchange
	leaderEpoch    record.LeaderEpoch
	partitionEpoch metadata.PartitionEpoch
	offset         record.Offset      // the log end, or the synced offset in a progressReport
	last           replica.EpochStart // the epoch of the last record; only a logReport has its start
	highWatermark  record.Offset
	records        []entry
	divergence     replica.Divergence
	isr            []replica.Member
	declares       bool
	maxBehind      int
}

func (m *message) String() string {
	switch m.kind {
	case progressReport:
		return fmt.Sprintf("broker %d's report of offset %d in epoch %d", m.from, m.offset, m.leaderEpoch)
	case fetchedRecords:
		return fmt.Sprintf("[%s] and high watermark %d from broker %d", formatLog(m.records), m.highWatermark, m.from)
	case fetchDiverges:
		return fmt.Sprintf("broker %d's response that epoch %d ends at %d", m.from, m.divergence.Epoch, m.divergence.End)
	case mayDiscardLog:
		return fmt.Sprintf("broker %d's permission to discard the log", m.from)
	case proposal, rejection:
		var isr []metadata.NodeID
		for _, member := range m.isr {
			isr = append(isr, member.Node)
		}
		if m.declares {
			return fmt.Sprintf("broker %d's proposal of ISR %v with %d behind", m.from, isr, m.maxBehind)
		}
		return fmt.Sprintf("broker %d's proposal of ISR %v", m.from, isr)
	case damageReport:
		return fmt.Sprintf("broker %d's report of a corrupt log", m.from)
	case logReport:
		return fmt.Sprintf("broker %d's log for comparison", m.from)
	}
	return "nothing"
}
