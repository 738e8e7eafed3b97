package partition

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
)

// Deprecated: Use ISRChanges.
type Alterations = ISRChanges

// Deprecated: Use DelayedFetchPartition.
type Awaited = DelayedFetchPartition

// Deprecated: Use StateCounts.
type Census = StateCounts

// Deprecated: Use ReplayedHash.
func Replayed(rec *storage.RecoveredLog) (uint64, error) { return ReplayedHash(rec) }

// Deprecated: Use GroupProgress.
func Reports(self metadata.NodeID, epoch metadata.BrokerEpoch, progress []ProgressTo) []Report {
	return GroupProgress(self, epoch, progress)
}

// Deprecated: Use DelayedFetch.
type Wait = DelayedFetch

// Deprecated: Use HandleResponse.
func (a *ISRChanges) Altered(t *Table, seq uint64, resp *kmsg.AlterPartitionResponse, err error, at Moment, out *Out) {
	a.HandleResponse(t, seq, resp, err, at, out)
}

// Deprecated: Use NewRequest.
func (a *ISRChanges) Ask(self metadata.NodeID, epoch metadata.BrokerEpoch, proposals []ISRProposal) (uint64, *kmsg.AlterPartitionRequest) {
	return a.NewRequest(self, epoch, proposals)
}

// Deprecated: Use ControllerChanged.
func (a *ISRChanges) Moved(t *Table, at Moment, out *Out) { a.ControllerChanged(t, at, out) }

// Deprecated: Use CountStates.
func (t *Table) Census() (c StateCounts) { return t.CountStates() }

// Deprecated: Use StampProducers.
func (t *Table) DateProducers(at Moment) { t.StampProducers(at) }

// Deprecated: Use TopicDeleted.
func (t *Table) Deleted(name string) { t.TopicDeleted(name) }

// Deprecated: Use HandleISROutcome.
func (t *Table) ISRDecided(proposal ISRProposal, err error, at Moment, out *Out) (rejected bool) {
	return t.HandleISROutcome(proposal, err, at, out)
}

// Deprecated: Use SetProducerExpiration.
func (t *Table) RememberProducers(expiration time.Duration) { t.SetProducerExpiration(expiration) }

// Deprecated: Use DelayedFetches.
func (t *Table) Waits(visit func(DelayedFetch)) { t.DelayedFetches(visit) }

// Deprecated: No function takes or returns a Partition. Use Glance.
type Partition struct{}
