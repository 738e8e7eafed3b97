package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that free part of a segment. At most one CopyTail or Split may be outstanding, and none
// when Close is submitted.
type (
	// FindExpired runs View.ExpiredBelow.
	FindExpired struct {
		Ticket      Ticket
		Log         storage.LogID
		View        storage.View
		Before      record.Timestamp
		RetainBytes int64
	}

	// CopyTail runs Store.CopyTail.
	CopyTail struct {
		Log      storage.LogID
		View     storage.View
		MaxBytes int64
		Urgent   bool
	}

	// Split must follow a CopyTail whose result has Progress.Swap.
	Split struct{ Log storage.LogID }
)

func (j FindExpired) String() string {
	return fmt.Sprintf("expire log=%s before=%d retain=%d", j.Log, j.Before, j.RetainBytes)
}
func (j CopyTail) String() string { return fmt.Sprintf("copy tail log=%s max=%d", j.Log, j.MaxBytes) }
func (j Split) String() string    { return fmt.Sprintf("split log=%s", j.Log) }
