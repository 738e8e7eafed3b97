package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that move a log between the data directories of a node, by building a copy of it in the target.
// ReadBatches and Export run in the source; CopyIn and Import run in the target.
type (
	// ReadBatches reads verified copies of the source's batches, from the one that holds From, up to
	// about MaxBytes.
	ReadBatches struct {
		Ticket   Ticket
		View     storage.View
		From     record.Offset
		MaxBytes int64
	}

	// CopyIn appends batches, if there are any, to a copy of a log. If Restart is set, it first
	// replaces the copy by an empty log at Start.
	CopyIn struct {
		Ticket  Ticket
		Restart bool
		Start   record.Offset
		storage.Write
	}

	// Export returns the state of the source log, after all earlier changes to it.
	Export struct {
		Ticket Ticket
		Log    storage.LogID
	}

	// Import completes a copy that has all batches, by giving it the exported start offset and
	// partition snapshots.
	Import struct {
		Ticket Ticket
		Log    storage.LogID
		From   storage.Export
	}
)

func (j ReadBatches) String() string {
	return fmt.Sprintf("read batches from=%d max=%d", j.From, j.MaxBytes)
}
func (j CopyIn) String() string {
	return fmt.Sprintf("copy in log=%s restart=%t start=%d batches=%d", j.Log, j.Restart, j.Start, len(j.Batches))
}
func (j Export) String() string { return fmt.Sprintf("export log=%s", j.Log) }
func (j Import) String() string { return fmt.Sprintf("import log=%s", j.Log) }

func (j CopyIn) run(st *storage.Store) error {
	if j.Restart {
		if _, err := st.Reset(j.Log, j.Start); err != nil {
			return err
		}
	}
	if len(j.Batches) == 0 {
		return nil
	}
	return st.Commit([]storage.Write{j.Write})[0].Err
}
