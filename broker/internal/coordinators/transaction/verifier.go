package transaction

import (
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/coordinators/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

const verifyTimeout = 5 * time.Second

// Claim is the transaction that a write says it belongs to.
type Claim struct {
	TransactionalID string
	Producer        Producer
	// Add asks the coordinator to add the partition if it is missing (transaction version 2).
	Add bool
}

// Verification asks whether a partition is in a producer's ongoing transaction.
type Verification struct {
	Claim
	Partition Partition
	// Done is called once, with the coordinator's result or the reason why there is none.
	Done func(error)
}

// Verifier sends a partition leader's verifications to their coordinators (KIP-890).
// Kafka: AddPartitionsToTxnManager. The zero value is ready to use.
type Verifier struct {
	timeouts // of the calls in flight; provides start, NextWake and Wake
	queue    []Verification
}

// Add queues a verification until Flush.
func (v *Verifier) Add(vn Verification) { v.queue = append(v.queue, vn) }

// Queued reports whether Flush has work.
func (v *Verifier) Queued() bool { return len(v.queue) > 0 }

// Flush empties the queue, and returns the calls that the caller must send. Consecutive verifications with
// the same Claim, such as the partitions of one produce request, share a call, and so one record at the
// coordinator. Verifications that cannot be sent get their error before Flush returns.
func (v *Verifier) Flush(image metadata.Image, now clock.Instant) (calls []coordination.Call) {
	for v.Queued() {
		n := 1
		for n < len(v.queue) && v.queue[n].Claim == v.queue[0].Claim {
			n++
		}
		run := v.queue[:n]
		v.queue = v.queue[n:]
		if call, err := v.call(image, run, now); err != nil {
			finishVerifications(run, results{err: err})
		} else {
			calls = append(calls, call)
		}
	}
	v.queue = nil
	return calls
}

// call builds the request for verifications that have the same Claim, and starts its timeout. Their Done
// callbacks run at the response or at the timeout, whichever comes first.
func (v *Verifier) call(image metadata.Image, run []Verification, now clock.Instant) (coordination.Call, error) {
	id, err := validID(run[0].TransactionalID)
	if err != nil {
		return coordination.Call{}, err
	}
	// The coordinator is the leader of the id's partition of __transaction_state. If that topic does not
	// exist, leaderOf returns NoNode.
	home, _ := partitionOfKey(image, metadata.TransactionState, id)
	leader, _ := leaderOf(image, home)
	if leader == metadata.NoNode {
		return coordination.Call{}, wire.ErrCoordinatorNotAvailable
	}
	partitions := make([]Partition, len(run))
	for i := range run {
		partitions[i] = run[i].Partition
	}
	stop := v.start(now.Add(verifyTimeout), func() { finishVerifications(run, results{err: wire.ErrTimedOut}) })
	return coordination.Call{
		To: leader, Request: verifyRequest(image, run[0].Claim, partitions), Batcher: verifyBatcher{},
		Done: func(resp kmsg.Response, err error, _ moment, _ *effects) {
			if stop() {
				finishVerifications(run, verifyResults(resp, err))
			}
		},
	}, nil
}

func finishVerifications(run []Verification, r results) {
	for _, vn := range run {
		vn.Done(r.of(vn.Partition))
	}
}
