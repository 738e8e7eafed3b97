package workloads

import (
	"fmt"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// FinalRead is the last phase of every workload that appends: it reads each partition from its log
// start offset to its end. One client at a time works on a partition, and any client may retry a
// failed operation. If the log start offset overtakes the read, the partition is read again. If the end
// moves, as when a coordinator writes transaction markers, the read follows it a limited number of times.
type FinalRead struct {
	// Barrier appends a record to each partition with acks=all, and reads at least that far. The result
	// is then complete even if a broker reports a stale end, or is still replicating acks=1 appends.
	Barrier bool
	// ReadCommitted omits aborted transactions, and waits for open ones.
	ReadCommitted bool

	barriers   uint64 // the number of barrier appends so far
	maxBytes   int32
	partitions []finalPartition
}

const noOwner history.Client = -1

// firstBarrier is the number of the first barrier value, above those of any workload.
const firstBarrier = 1 << (clientShift - 1)

// maxEndMoves limits how often a read follows a partition's end, so that it finishes beside an active producer.
const maxEndMoves = 16

// finalPartition is the progress of reading one partition.
type finalPartition struct {
	log   history.Log    // Start and End are NoOffset until they have been listed, in that order
	next  history.Offset // the next offset to read
	owner history.Client // the client with an operation in flight, or noOwner
	moves int            // how often the read has followed the end
	done  bool

	barrierEnd history.Offset // the offset after the barrier; 0 until one is acknowledged
}

// NewFinalRead returns a FinalRead of the partitions. maxBytes limits each Read.
func NewFinalRead(partitions []history.Partition, maxBytes int32) *FinalRead {
	f := &FinalRead{maxBytes: maxBytes}
	for _, p := range partitions {
		f.partitions = append(f.partitions, finalPartition{
			log:   history.Log{Partition: p, Start: history.NoOffset, End: history.NoOffset},
			owner: noOwner,
		})
	}
	return f
}

// Next returns the client's next operation. It reports false if every partition is either finished or
// in use by another client.
func (f *FinalRead) Next(client history.Client) (Op, bool) {
	for i := range f.partitions {
		p := &f.partitions[i]
		if p.done || p.owner >= 0 {
			continue
		}
		p.owner = client
		if f.Barrier && p.barrierEnd == 0 {
			value := MakeValue(client, firstBarrier+f.barriers)
			f.barriers++
			return Append{Partition: p.log.Partition, Values: []history.Value{value}, Acks: AcksAll}, true
		}
		if p.log.Start == history.NoOffset {
			return ListStart{Partition: p.log.Partition}, true
		}
		if p.log.End == history.NoOffset {
			return ListEnd{Partition: p.log.Partition}, true
		}
		return Read{Partition: p.log.Partition, From: p.next, MaxBytes: f.maxBytes, ReadCommitted: f.ReadCommitted}, true
	}
	return nil, false
}

// Done records the result of the client's operation. It reports false if the operation did not come
// from Next.
func (f *FinalRead) Done(client history.Client, op Op, r Result) bool {
	for i := range f.partitions {
		p := &f.partitions[i]
		if p.owner != client || p.done {
			continue
		}
		p.owner = noOwner
		if r.Outcome == history.OK {
			p.applyResult(op, r)
		}
		return true
	}
	return false
}

func (p *finalPartition) applyResult(op Op, r Result) {
	if p.barrierEnd > 0 {
		r.End = max(r.End, r.Next, p.barrierEnd)
	}
	switch op.(type) {
	case Append:
		p.barrierEnd = r.Base + 1
	case ListStart:
		p.log.Start, p.next = r.Start, r.Start
	case ListEnd:
		p.log.End = r.End
	case Read:
		if r.OutOfRange {
			// The log start offset has overtaken the read, so begin again.
			p.log.Start = history.NoOffset
			p.log.End = history.NoOffset
			p.log.Records = nil
			return
		}
		if r.End > p.log.End && p.moves < maxEndMoves {
			p.log.End = r.End
			p.moves++
		}
		// Records at or above the end are ignored, so that the result is the log as it was at one instant.
		for _, rec := range r.Records {
			if rec.Offset < p.log.End {
				p.log.Records = append(p.log.Records, rec)
			}
		}
		p.next = max(p.next, r.Next)
	}
	p.done = p.log.End >= 0 && p.next >= p.log.End
}

// Finished reports whether every partition is read to its end.
func (f *FinalRead) Finished() bool {
	for i := range f.partitions {
		if !f.partitions[i].done {
			return false
		}
	}
	return true
}

// Logs returns the contents of the partitions. They are complete once Finished reports true.
func (f *FinalRead) Logs() []history.Log {
	logs := make([]history.Log, len(f.partitions))
	for i := range f.partitions {
		logs[i] = f.partitions[i].log
	}
	return logs
}

// String describes the progress of the read.
func (f *FinalRead) String() string {
	left := 0
	for i := range f.partitions {
		if !f.partitions[i].done {
			left++
		}
	}
	return fmt.Sprintf("final read: %d of %d partitions left", left, len(f.partitions))
}
