package transaction

import (
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const verifyTimeout = 5 * time.Second

// TxnRef is the transaction that a write says it belongs to.
type TxnRef struct {
	TransactionalID string
	Producer        Producer
	// Add asks the coordinator to add the partition if it is missing (transaction version 2).
	Add bool
}

// Verification asks whether a partition is in a producer's ongoing transaction.
type Verification struct {
	TxnRef
	Partition Partition
	// Done is called once, with the coordinator's result or the reason why there is none.
	Done func(error)
}

// Verifier sends a partition leader's verifications to their coordinators (KIP-890).
// Kafka: AddPartitionsToTxnManager. The zero value is ready to use.
type Verifier struct {
	timeouts // of the calls in flight; provides startTimeout, NextWake and Wake
	queue    []Verification
	inFlight map[uint64]sentCall
	lastCall uint64
}

// sentCall is a call that has neither a response nor a timeout yet.
type sentCall struct {
	statePartition Partition
	coordinator    metadata.NodeID
	finish         func(partitionResults)
}

// SetImage fails the calls to nodes that are no longer their coordinators. A node that has lost power sends no
// response, and the producer's later batches would wait behind the call until its timeout.
func (v *Verifier) SetImage(image metadata.Image) {
	for _, id := range slices.Sorted(maps.Keys(v.inFlight)) {
		call := v.inFlight[id]
		if leader, _ := leaderOf(image, call.statePartition); leader != call.coordinator {
			call.finish(partitionResults{err: wire.ErrCoordinatorNotAvailable})
		}
	}
}

// Add queues a verification until Flush.
func (v *Verifier) Add(verification Verification) { v.queue = append(v.queue, verification) }

// HasQueued reports whether Flush has work.
func (v *Verifier) HasQueued() bool { return len(v.queue) > 0 }

// Flush empties the queue, and returns the calls that the caller must send. Consecutive verifications with
// the same TxnRef, such as the partitions of one produce request, share a call, and so one record at the
// coordinator. Verifications that cannot be sent get their error before Flush returns.
func (v *Verifier) Flush(image metadata.Image, now clock.Instant) (calls []coordination.Call) {
	for v.HasQueued() {
		n := 1
		for n < len(v.queue) && v.queue[n].TxnRef == v.queue[0].TxnRef {
			n++
		}
		batch := v.queue[:n]
		v.queue = v.queue[n:]
		if call, err := v.newCall(image, batch, now); err != nil {
			finishVerifications(batch, partitionResults{err: err})
		} else {
			calls = append(calls, call)
		}
	}
	v.queue = nil
	return calls
}

// newCall builds the request for verifications that have the same TxnRef, and starts its timeout. Their Done
// callbacks run at the response, the timeout or a change of the coordinator, whichever comes first.
func (v *Verifier) newCall(image metadata.Image, batch []Verification, now clock.Instant) (coordination.Call, error) {
	id, err := validateID(batch[0].TransactionalID)
	if err != nil {
		return coordination.Call{}, err
	}
	// The coordinator is the leader of the id's partition of __transaction_state. If that topic does not
	// exist, leaderOf returns NoNode.
	statePartition, _ := partitionOfKey(image, metadata.TransactionState, id)
	leader, _ := leaderOf(image, statePartition)
	if leader == metadata.NoNode {
		return coordination.Call{}, wire.ErrCoordinatorNotAvailable
	}
	partitions := make([]Partition, len(batch))
	for i := range batch {
		partitions[i] = batch[i].Partition
	}
	v.lastCall++
	callID := v.lastCall
	cancelTimeout := v.startTimeout(now.Add(verifyTimeout), func() {
		delete(v.inFlight, callID)
		finishVerifications(batch, partitionResults{err: wire.ErrTimedOut})
	})
	finish := func(r partitionResults) {
		if inTime := cancelTimeout(); inTime {
			delete(v.inFlight, callID)
			finishVerifications(batch, r)
		}
	}
	if v.inFlight == nil {
		v.inFlight = map[uint64]sentCall{}
	}
	v.inFlight[callID] = sentCall{statePartition, leader, finish}
	return coordination.Call{
		To: leader, Request: verifyRequest(image, batch[0].TxnRef, partitions), Batcher: verifyBatcher{}, BatchKey: batchKey(statePartition),
		Done: func(resp kmsg.Response, err error, _ eventTime, _ *effects) { finish(verifyResults(resp, err)) },
	}, nil
}

func finishVerifications(batch []Verification, r partitionResults) {
	for _, verification := range batch {
		verification.Done(r.errorFor(verification.Partition))
	}
}
