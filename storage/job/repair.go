package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// Jobs that repair a damaged range of a log from another replica. Inspect locates the damage, ReadCopy
// reads those offsets on the other replica, and Patch writes them in place. If the segment must be replaced
// instead, Rewrite builds a new one in steps, and SwapRewrite installs it.
//
// At most one Rewrite, SwapRewrite or StopRewrite may be outstanding, and none when Close is submitted.
type (
	// Inspect verifies part of a segment to locate corruption. It starts at From, or at the position
	// of Near if that is set. Its result has Repair even if it has an error.
	Inspect struct {
		Ticket Ticket
		Log    storage.LogID
		View   storage.View
		From   record.Offset
		Near   *storage.DamageError
	}

	// ReadCopy reads the intact batches in [From, To), for another replica's repair. Its result has
	// Copy even if it has an error.
	ReadCopy struct {
		Ticket   Ticket
		Log      storage.LogID
		View     storage.View
		From, To record.Offset
	}

	// Patch overwrites the corruption that an Inspect has located with another replica's batches. Damage is
	// the Repair of that Inspect's result. If the segment must be replaced instead, the result has
	// Repair.Rewrite. If it has neither that nor Repair.CopiedBytes, the batches were unusable.
	Patch struct {
		Log    storage.LogID
		Damage storage.RepairProgress
		Copy   storage.Copy
	}

	// Rewrite does one step of building a replacement for a corrupt sealed segment. Only the first step has
	// View and From, which select the segment. If the result's Repair has a range of offsets, the next step
	// must have another replica's batches for it in Copy.
	Rewrite struct {
		Log  storage.LogID
		View storage.View
		From record.Offset
		Copy storage.Copy
	}

	// SwapRewrite installs the new segment. It must follow a Rewrite whose result has Repair.Swap.
	SwapRewrite struct{ Log storage.LogID }

	// StopRewrite abandons the current rewrite.
	StopRewrite struct{}
)

func (j Inspect) String() string { return fmt.Sprintf("inspect log=%s from=%d", j.Log, j.From) }
func (j ReadCopy) String() string {
	return fmt.Sprintf("copy log=%s offsets=[%d,%d)", j.Log, j.From, j.To)
}
func (j Patch) String() string {
	return fmt.Sprintf("patch log=%s from=%d bytes=%d", j.Log, j.Damage.From, len(j.Copy.Batches))
}
func (j Rewrite) String() string {
	return fmt.Sprintf("rewrite log=%s bytes=%d", j.Log, len(j.Copy.Batches))
}
func (j SwapRewrite) String() string { return fmt.Sprintf("swap rewritten segment log=%s", j.Log) }
func (StopRewrite) String() string   { return "stop rewrite" }
