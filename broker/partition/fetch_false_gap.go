package partition

// Kafka always returns a batch to a consumer that fetches one partition below its readable end (KIP-74). Clients such as
// Erlang's brod therefore take an empty response for a gap in the log, and skip a record. Such a fetch waits for its
// records whatever its min bytes, and fails if they do not come in time.
//
// A fetch of several partitions is exempt. Its client must expect empty partitions anyway, since the size limit can
// leave them out, and kafkajs would discard the other partitions' records because of the error.

import (
	"time"

	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/broker/partition/replica"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

// minStoreWait replaces a shorter max wait, except 0, while such a fetch waits for the object store, so that a healthy
// store causes no errors. It is the default of Kafka's remote.fetch.max.wait.ms.
const minStoreWait = 500 * time.Millisecond

// isFalseGap reports whether res has neither records nor an error, although the consumer's only partition has records to read.
func (f *pendingFetch) isFalseGap(res *readResult, e *session.Entry) bool {
	isEmpty := res.region.Len == 0 && res.errorCode == wire.CodeNone && res.more == nil && res.blockedErr == nil
	return isEmpty && e.Offset < res.limit && f.isConsumer() && f.session.Size() == 1
}

// awaitRecords makes a fetch that has found a false gap wait.
func (f *pendingFetch) awaitRecords() {
	f.minBytes = max(f.minBytes, 1)
	mayExtend := f.deadline > f.arrived && !f.tracked // the deadline of a delayed fetch is queued already
	if mayExtend && f.partitions[0].awaitsRemote {
		f.deadline = max(f.deadline, f.arrived.Add(minStoreWait))
	}
}

// failFalseGap gives res NOT_LEADER_OR_FOLLOWER, the only code that all common clients retry without telling the
// application. Unlike other errors it keeps the offsets, by which kclient.ClearLoadingError knows that the leader has not changed.
func (res *readResult) failFalseGap() {
	assert.Reached("partition: fetch fails instead of looking like a gap")
	res.errorCode = wire.Code(replica.ErrNotLeader)
}
