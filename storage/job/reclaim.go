package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that free part of a segment. At most one CopyTail or Split may be outstanding, and none
// when Close is submitted.
type (
	// FindExpired finds the offset in a log's first segment below which retention may delete: the
	// records there are older than Before, or not needed to keep RetainBytes.
	FindExpired struct {
		Ticket      Ticket
		Log         storage.LogID
		View        storage.View
		Before      record.Timestamp
		RetainBytes int64
	}

	// CopyTail copies about MaxBytes of the retained batches of a partly deleted first segment to a
	// new segment. Unless Urgent is set, it does so only if the space freed is worth the copying.
	CopyTail struct {
		Log      storage.LogID
		View     storage.View
		MaxBytes int64
		Urgent   bool
	}

	// Split replaces the segment by the finished copy, which frees the deleted part. It must follow a
	// CopyTail whose result has Progress.Swap.
	Split struct{ Log storage.LogID }
)

func (j FindExpired) String() string {
	return fmt.Sprintf("expire log=%s before=%d retain=%d", j.Log, j.Before, j.RetainBytes)
}
func (j CopyTail) String() string { return fmt.Sprintf("copy tail log=%s max=%d", j.Log, j.MaxBytes) }
func (j Split) String() string    { return fmt.Sprintf("split log=%s", j.Log) }
