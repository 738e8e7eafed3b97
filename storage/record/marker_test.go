package record

import (
	"slices"
	"testing"
)

func FuzzMarker(f *testing.F) {
	seed := Marker{Commit: true, CoordinatorEpoch: 3, Decision: 1 << 40}
	valid := NewMarker(1, 2, seed, 4)
	if got, ok := valid.Marker(); !ok || got != seed {
		f.Fatalf("decoded %+v, want %+v", got, seed)
	}
	f.Add(valid.Payload())
	f.Fuzz(func(t *testing.T, payload []byte) {
		if m, ok := slices.Concat(valid[:HeaderSize], payload).Marker(); ok {
			if again, _ := NewMarker(1, 2, m, 4).Marker(); again != m {
				t.Fatalf("%+v became %+v", m, again)
			}
		}
	})
}
