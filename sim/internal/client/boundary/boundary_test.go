package boundary

import (
	"math/rand/v2"
	"testing"

	"github.com/pawlbroker/pawl/storage/record"
)

// Saved plans have no boundary values, and keep their runs only if the generator leaves their streams alone.
func TestZeroGeneratorDrawsNothing(t *testing.T) {
	var g Generator
	rng, untouched := rand.New(rand.NewPCG(1, 1)), rand.New(rand.NewPCG(1, 1))
	b := record.NewBuilder()
	g.Append(b, rng, 7, []byte("k"), g.Value(b, rng, []byte("v")))
	g.ByteLimit(rng, 1, 1)
	g.WaitMillis(rng, 1)
	g.GroupIDs(rng, [2]string{})
	g.TopicNames(rng, [2]string{})
	if rng.Uint64() != untouched.Uint64() {
		t.Error("the stream has advanced")
	}
	want := record.NewBuilder().Append(7, []byte("k"), []byte("v")).Build(record.Options{})
	if got := b.Build(record.Options{}); string(got) != string(want) {
		t.Errorf("got %x, want %x", got, want)
	}
}

func TestSizesReachTheirLimitsExactly(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 1))
	const tokenBytes = 10
	batches, metadata := map[int]bool{}, map[int]bool{}
	for token := range uint64(100) {
		batches[len(BatchAtLimit(rng, 7, []byte("k")))] = true
		metadata[tokenBytes+len(Generator{Percent: 100}.MetadataSuffix(token, tokenBytes))] = true
	}
	if len(batches) != 2 || !batches[MaxBatchBytes] || !batches[MaxBatchBytes+1] {
		t.Errorf("batch sizes: %v", batches)
	}
	if !metadata[MaxMetadataBytes] || !metadata[MaxMetadataBytes+1] {
		t.Errorf("metadata sizes: %v", metadata)
	}
}
