package backups

import (
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/storage/record"
)

func TestRestoredShareGroupSkipsNothing(t *testing.T) {
	at := func(starts ...record.Offset) []backup.Group {
		g := backup.Group{ID: "g", Share: true}
		for i, start := range starts {
			g.Offsets = append(g.Offsets, backup.Offset{Topic: "t", Partition: int32(i), Offset: start})
		}
		return offsets(&backup.Manifest{Topics: []backup.Topic{{Name: "t", Partitions: make([]backup.Partition, 2)}}, Groups: []backup.Group{g}})
	}
	if !reflect.DeepEqual(at(5), at(5, 0)) {
		t.Error("a partition without an offset does not start at 0")
	}
	if reflect.DeepEqual(at(5), at(5, 1)) || reflect.DeepEqual(at(5), at(4)) || reflect.DeepEqual(at(0), at()) {
		t.Error("a wrong or missing offset is accepted")
	}
}
