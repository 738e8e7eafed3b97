package sharestate

import (
	"fmt"
	"math"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// DeliveryState is the state of a record in a share partition, numbered as in the protocol.
type DeliveryState int8

// The delivery states. Of two that are written for one offset, the higher is kept.
const (
	Available    DeliveryState = 0
	Acquired     DeliveryState = 1 // leaders do not write it
	Acknowledged DeliveryState = 2
	Archiving    DeliveryState = 3 // its dead letter has yet to be written (KIP-1191)
	Archived     DeliveryState = 4
)

// Batch is a state batch: the offsets [Base, Next), which have the same state and delivery count.
//
// A list of batches is normalized if they are sorted and disjoint, and no two can be joined.
type Batch struct {
	Base, Next    record.Offset
	State         DeliveryState
	DeliveryCount int16
}

// newBatch validates a batch of the protocol, whose range includes its last offset.
func newBatch(first, last int64, state int8, count int16) (Batch, error) {
	b := Batch{record.Offset(first), record.Offset(last) + 1, DeliveryState(state), count}
	if first < 0 || last < first || last == math.MaxInt64 || b.State < Available || b.State > Archived || count < 0 {
		return Batch{}, fmt.Errorf("%w: state batch of offsets %d to %d in state %d with delivery count %d",
			metadata.ErrInvalidRequest, first, last, state, count)
	}
	return b, nil
}

// normalize returns the normalized list for batches in any order, which may overlap.
func normalize(batches []Batch) []Batch {
	if isNormalized(batches) {
		return batches
	}
	half := len(batches) / 2
	return merge(normalize(batches[:half]), normalize(batches[half:]), 0)
}

func isNormalized(batches []Batch) bool {
	for i := 1; i < len(batches); i++ {
		if batches[i].Base < batches[i-1].Next || batches[i].continues(batches[i-1]) {
			return false
		}
	}
	return true
}

func (b Batch) continues(previous Batch) bool {
	return b.Base == previous.Next && b.State == previous.State && b.DeliveryCount == previous.DeliveryCount
}

// merge returns the normalized union of two normalized lists, without the offsets below start. An offset that
// is in both gets the higher state and the higher count. The result therefore does not depend on the order of
// writes, and a delayed one cannot undo a later one.
func merge(a, b []Batch, start record.Offset) (merged []Batch) {
	position := start
	for {
		a, b = dropBelow(a, position), dropBelow(b, position)
		if len(a)+len(b) == 0 {
			return merged
		}
		piece, covered := pieceAt(position, a, b)
		switch last := len(merged) - 1; {
		case !covered:
		case last >= 0 && piece.continues(merged[last]):
			merged[last].Next = piece.Next
		default:
			merged = append(merged, piece)
		}
		position = piece.Next
	}
}

// pieceAt merges the offsets from position to the next batch boundary of either list. covered is false if they are in
// neither list. The lists must have no batch that lies wholly below position.
func pieceAt(position record.Offset, a, b []Batch) (piece Batch, covered bool) {
	piece = Batch{Base: position, Next: math.MaxInt64}
	for _, list := range [...][]Batch{a, b} {
		switch {
		case len(list) == 0:
		case list[0].Base > position:
			piece.Next = min(piece.Next, list[0].Base)
		default:
			covered = true
			piece.Next = min(piece.Next, list[0].Next)
			piece.State = max(piece.State, list[0].State)
			piece.DeliveryCount = max(piece.DeliveryCount, list[0].DeliveryCount)
		}
	}
	return piece, covered
}

// dropBelow removes the batches that lie wholly below an offset.
func dropBelow(batches []Batch, offset record.Offset) []Batch {
	for len(batches) > 0 && batches[0].Next <= offset {
		batches = batches[1:]
	}
	return batches
}
