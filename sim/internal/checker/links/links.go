// Package links checks the destination of a cluster link against its source. It shares no code with the link's engine.
//
// The records of both sides come from the models of package cleanup, which keep all that a high watermark has ever
// passed. A history is one sequence of such records; each unclean election begins another. A local record is one that a
// client has written to the destination.
package links

import "fmt"

// The names of the checks.
const (
	CheckEqual      = "mirrored records equal the source's"
	CheckComplete   = "a mirror has every record or reports its loss"
	CheckCommitted  = "a mirror has only committed records"
	CheckOneWriter  = "a mirror has one writer at a time"
	CheckFinal      = "a cutover is final"
	CheckPromotion  = "promotion loses nothing"
	CheckCommands   = "link commands succeed"
	CheckLocal      = "local writes survive a link"
	CheckOffsets    = "copied offsets are usable"
	CheckDivergence = "a mirror fails exactly if its source diverges"
	CheckStart      = "a link deletes only what the source has deleted"
	CheckLastValues = "a compacted mirror has the source's last values"
	CheckAccess     = "a link never widens access"
	CheckCatchesUp  = "a link catches up"
	CheckLate       = "a link reports what its source accepts after a promotion"
	CheckLag        = "unknown lag is not zero"
)

// Failure is a check that failed.
type Failure struct{ Check, Text string }

func (f *Failure) Error() string { return f.Text }

func fail(check, format string, args ...any) *Failure {
	return &Failure{check, fmt.Sprintf(format, args...)}
}
