package wire

import (
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/storage"
)

func FuzzRepair(f *testing.F) {
	c := storage.Copy{Batches: []byte("batches"), Compaction: storage.Compaction{Clean: 7, Purged: 6, Reach: 8}, ReachEpoch: 9}
	f.Add((&Repair{Node: 1, Kind: RepairCopy, ID: 2, Log: storage.LogID{Partition: 3}, From: 4, To: 5, Copy: c}).AppendTo(nil))
	f.Fuzz(func(t *testing.T, b []byte) {
		var got, again Repair
		if got.ReadFrom(b) != nil {
			return
		}
		if err := again.ReadFrom(got.AppendTo(nil)); err != nil || !reflect.DeepEqual(got, again) {
			t.Errorf("%+v became %+v: %v", got, again, err)
		}
	})
}
