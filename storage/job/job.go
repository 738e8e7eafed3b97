// Package job defines the interface between the event loop and the disk. The
// loop builds a Job, the host runs it off the loop, and the Result returns as
// an event. Both are plain values.
//
// The host is the code around the loop that does real or simulated I/O. Each job
// runs in one of its I/O queues, which are called lanes. Most jobs wrap the method
// of the same name in package storage, whose documentation defines the terms.
package job

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/codec"
	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Lane identifies an I/O queue of a directory. The jobs of one lane run, and return their results, in the order of
// submission. Different lanes run concurrently.
type Lane uint8

const (
	// Logs runs every job that changes a log. Queued appends run as one commit group, with one
	// sync.
	Logs Lane = iota
	// Quorum runs the metadata log's writes.
	Quorum
	// Background runs the slow half of checkpoints, file removals and compaction.
	Background
	// Reads runs lookups and work on produced batches. Unlike those of other lanes, its results may
	// return in any order.
	Reads
)

// Lanes is the number of lanes.
const Lanes = 4

// Job is one piece of blocking work. Each kind is declared in one place: its type, these methods, and those of
// singleJob or editJob.
type Job interface {
	Lane() Lane
	fmt.Stringer
}

// Ticket is an id that the event loop puts in a job to match its result to the request waiting for it. This
// package does not interpret it. Each ticket returns exactly once, in Result.Job.
type Ticket uint64

// Result is the outcome of a job. If Err is not nil, the job had no effect, unless the error is
// Fatal.
//
// An Append with Early may produce an early result before its final one. View then includes the
// batches, which can be read but are not durable. The append can no longer be rejected: it becomes
// durable, or the node stops. Early results keep the order of their jobs, but may overtake the
// final results of earlier jobs.
type Result struct {
	Job        Job
	Dir        Dir // set by the host
	Err        error
	Early      bool                       // Append: the final result follows
	Recovered  *storage.Recovered         // Recover
	View       storage.View               // Append, Truncate, Reset, RaiseStart, Roll, Swap, Patch, SwapRewrite, Split, Import: the log afterwards
	Snapshot   []byte                     // Truncate with Replay: the log's partition snapshot
	After      []storage.BatchInfo        // Truncate with Replay: the batches after Snapshot
	Region     storage.Region             // Read
	Aborted    []storage.AbortedTxn       // Read
	Found      storage.TimestampOffset    // Lookup; Offset is -1 if there is none
	Records    []codec.Entry              // Load
	TxnBatches []TxnBatch                 // Load: the transactional batches, in order
	Next       record.Offset              // Load, Scrub: the offset after the last batch; FindExpired: its result
	Progress   storage.CompactionProgress // Compact, CopyTail
	Space      vfs.Space                  // Space
	Bytes      int64                      // BeginCheckpoint, Recompress: the size of the output; Scrub: bytes read
	Batch      record.Batch               // Recompress, CopyRecords
	Repair     storage.RepairProgress     // Inspect, Patch, Rewrite
	Copy       storage.Copy               // ReadCopy
	Invalid    []InvalidRecord            // FindInvalid
	Schemas    *SchemaReport              // CheckSchemas
	Batches    []record.Batch             // ReadBatches
	Export     storage.Export             // Export
	Reuse      storage.ReuseStatus        // BeginCheckpoint, FinishCheckpoint; set after an error too
	Listed     *storage.BatchList         // ListBatches
	Copied     *CopiedRecords             // CopyRecords
	SetAside   *SetAsideSummary           // Space

	JournalSpace vfs.Space // Space: of the journal volume
}
