package recording

import (
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/storage"
)

// A field that the recording omits makes the replay of a restart diverge.
func TestRecoveryResultKeepsEveryField(t *testing.T) {
	damage := &storage.CorruptionError{File: "f", Pos: 1, What: "corrupt"}
	log := storage.RecoveredLog{
		ID: storage.LogID{Partition: 1}, Snapshot: []byte{1}, After: []storage.BatchInfo{{LastOffset: 1}},
		Corruption: damage, Unread: true, TailLost: true, Incomplete: true, Watermark: 1, HasWatermark: true,
		SnapshotParts: []storage.Part{{Data: []byte{1}}, storage.SharedPart([]byte{2})},
	}
	want := &storage.Recovered{
		QuorumCorruption: damage, QuorumBackup: "backup", Logs: []storage.RecoveredLog{log}, Quorum: [][]byte{{1}},
		Clean: true, Groups: 1, Bytes: 1, Spares: 1, Missing: true, SalvageCause: damage, SalvageDir: "salvage",
	}
	for _, v := range []reflect.Value{reflect.ValueOf(log), reflect.ValueOf(*want)} {
		for i := range v.NumField() {
			if name := v.Type().Field(i).Name; name != "View" && v.Field(i).IsZero() {
				t.Errorf("the test does not set %s.%s", v.Type(), name)
			}
		}
	}

	encoder := coder{views: map[storage.LogID]storage.View{}}
	encoder.recovered(&want)
	decoder := coder{decoding: true, buf: encoder.buf, views: map[storage.LogID]storage.View{}}
	var got *storage.Recovered
	decoder.recovered(&got)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v, want %+v", got, want)
	}
}
