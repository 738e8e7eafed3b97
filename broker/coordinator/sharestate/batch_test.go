package sharestate

import (
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/pawlbroker/pawl/storage/record"
)

const modelOffsets = 24

// offsetModel has the state and count of each offset that was written.
type offsetModel map[record.Offset]Batch

func (m offsetModel) write(batches []Batch) {
	for _, b := range batches {
		for o := b.Base; o < b.Next; o++ {
			m[o] = Batch{o, o + 1, max(m[o].State, b.State), max(m[o].DeliveryCount, b.DeliveryCount)}
		}
	}
}

func (m offsetModel) batchesFrom(start record.Offset) (batches []Batch) {
	for o := max(start, 0); o < modelOffsets; o++ {
		b, written := m[o]
		last := len(batches) - 1
		switch {
		case !written:
		case last >= 0 && batches[last] == Batch{batches[last].Base, o, b.State, b.DeliveryCount}:
			batches[last].Next++
		default:
			batches = append(batches, b)
		}
	}
	return batches
}

func drawBatches(t *rapid.T) []Batch {
	return rapid.SliceOfN(rapid.Custom(func(t *rapid.T) Batch {
		base := rapid.IntRange(0, modelOffsets-1).Draw(t, "base")
		return Batch{
			Base: record.Offset(base), Next: record.Offset(rapid.IntRange(base+1, modelOffsets).Draw(t, "next")),
			State:         rapid.SampledFrom([]DeliveryState{Available, Acknowledged, Archiving, Archived}).Draw(t, "state"),
			DeliveryCount: rapid.Int16Range(0, 3).Draw(t, "count"),
		}
	}), 0, 6).Draw(t, "batches")
}

func TestMergeMatchesModel(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a, b := drawBatches(t), drawBatches(t)
		start := record.Offset(rapid.IntRange(-1, modelOffsets).Draw(t, "start"))
		model := offsetModel{}
		model.write(a)
		model.write(b)
		if got, want := merge(normalize(a), normalize(b), start), model.batchesFrom(start); !slices.Equal(got, want) {
			t.Fatalf("got %v, want %v", got, want)
		}
	})
}
