package replication

import (
	"testing"

	"github.com/pawlbroker/pawl/storage"
)

func TestRejectedAppendDoesNotHideTheBatchAtTheLogStart(t *testing.T) {
	model := partitionModel{written: map[batchKey]writtenBatch{}}
	model.recordWritten([]batchEntry{{base: 12, id: batchID{next: 25}}, {base: 14, id: batchID{next: 15}}}, false)
	model.recordWritten([]batchEntry{{base: 10, id: batchID{next: 20}}}, true)
	epochs := []storage.EpochStart{{}}
	if e, ok := model.writtenBatchAt(18, 18, epochs); !ok || e.base != 10 {
		t.Errorf("got %+v, %t; want the durable batch", e, ok)
	}
	if e, ok := model.writtenBatchAt(18, 0, epochs); ok {
		t.Errorf("got %+v, but only the log start may be within a batch", e)
	}
}
