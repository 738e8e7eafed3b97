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

// Job is one piece of blocking work.
type Job interface {
	Lane() Lane
	fmt.Stringer
}

// Ticket is an id that the event loop puts in a job to match its result to the request waiting for it. This
// package does not interpret it. Each ticket returns exactly once, in Result.Job.
type Ticket uint64

// The basic kinds of job. A partition snapshot is the encoded producer and transaction state of a log.
type (
	// Recover opens and recovers the store. It must be the first job. Now is used as the append time
	// of segments whose own was not recovered. Salvage selects storage.OpenOrSalvage, which recovers
	// what it can from a corrupt store.
	Recover struct {
		Now     record.Timestamp
		Salvage bool
		// ReplaceCorruptQuorum sets the field of that name in storage.Config.
		ReplaceCorruptQuorum bool
	}

	// Append writes batches to a log. The job owns the batches until its result is delivered.
	Append struct {
		storage.Write
		Fetched bool // the batches were fetched from the partition's leader
		Early   bool // the caller wants an early result; see Result
	}

	// Truncate removes every batch that extends beyond End. If Replay is not 0, the result also has the
	// input for rebuilding producer state, in Snapshot and After. Replay is then the number of data batches
	// to return per producer. Collecting them may be slow.
	Truncate struct {
		Log       storage.LogID
		End       record.Offset
		Replay    int
		Committed record.Offset // the high watermark; transactions committed below it are left out of After
	}

	// Reset discards the contents of a log, even a corrupt one, and leaves it empty at Start. Snapshot, unless
	// it is empty, is the partition snapshot at Start. It is a string so that jobs stay comparable.
	Reset struct {
		Log      storage.LogID
		Start    record.Offset
		Snapshot string
	}

	// RaiseStart advances the log start offset to Start, which is at most the log end offset, and
	// drops the segments wholly below it. Deleted is the partition snapshot at Start, that is, the
	// state that the deleted records leave behind.
	RaiseStart struct {
		Log     storage.LogID
		Start   record.Offset
		Deleted []byte
	}

	// Delete deletes a log. The next checkpoint removes its files.
	Delete struct{ Log storage.LogID }

	// BeginCheckpoint encodes the current state of the logs for the next checkpoint. Snapshots has
	// an element for each log that changed since the last one.
	BeginCheckpoint struct {
		Snapshots []storage.Snapshot
		Options   storage.CheckpointOptions
	}

	// FinishCheckpoint makes the pending checkpoint durable and recycles the journal before it.
	FinishCheckpoint struct{}

	// Read finds the bytes to send for one partition of a fetch.
	Read struct {
		Ticket   Ticket
		View     storage.View
		From     record.Offset
		Limit    record.Offset // exclusive
		MaxBytes int64
		// Consumer is set for a consumer's fetch, as opposed to a follower's; see
		// View.ReadForConsumer. Aborted is set for read_committed, and the result then lists the
		// aborted transactions.
		Consumer bool
		Aborted  *storage.AbortIndex
	}

	// Lookup finds the first record below Limit whose timestamp is at least Timestamp or, if Latest
	// is set, the first with the greatest timestamp.
	Lookup struct {
		Ticket    Ticket
		View      storage.View
		Timestamp record.Timestamp
		Latest    bool
		Limit     record.Offset // exclusive
	}

	// Load decodes the records of a region whose first batch holds From. MaxBytes bounds the
	// decompressed size of each batch.
	Load struct {
		Ticket   Ticket
		Region   storage.Region
		From     record.Offset
		MaxBytes int
		Markers  bool // include the records of control batches
	}

	// SaveQuorum durably appends records to the quorum journal. If Replace is set, they replace all
	// earlier records.
	SaveQuorum struct {
		Records [][]byte
		Replace bool
	}

	// Close writes a checkpoint and the clean-shutdown marker. It must be the last job.
	Close struct{ Snapshots []storage.Snapshot }
)

// bytes returns the size of the batches.
func (j Append) bytes() (n int64) {
	for _, b := range j.Batches {
		n += int64(len(b))
	}
	return n
}

func (Recover) String() string { return "recover" }
func (j Append) String() string {
	last := j.Batches[len(j.Batches)-1]
	return fmt.Sprintf("append log=%s offsets=[%d,%d)", j.Log, j.Batches[0].BaseOffset(), last.NextOffset())
}
func (j Truncate) String() string {
	return fmt.Sprintf("truncate log=%s end=%d replay=%d", j.Log, j.End, j.Replay)
}
func (j Reset) String() string { return fmt.Sprintf("reset log=%s start=%d", j.Log, j.Start) }

func (j RaiseStart) String() string { return fmt.Sprintf("raise log=%s start=%d", j.Log, j.Start) }

func (j Delete) String() string          { return fmt.Sprintf("delete log=%s", j.Log) }
func (j BeginCheckpoint) String() string { return fmt.Sprintf("checkpoint logs=%d", len(j.Snapshots)) }
func (FinishCheckpoint) String() string  { return "finish checkpoint" }
func (j Read) String() string {
	return fmt.Sprintf("read offsets=[%d,%d) max=%d", j.From, j.Limit, j.MaxBytes)
}
func (j Lookup) String() string {
	return fmt.Sprintf("lookup timestamp=%d latest=%t limit=%d", j.Timestamp, j.Latest, j.Limit)
}
func (j Load) String() string {
	return fmt.Sprintf("load log=%s from=%d bytes=%d", j.Region.Log, j.From, j.Region.Len)
}
func (j SaveQuorum) String() string {
	return fmt.Sprintf("save quorum records=%d replace=%t", len(j.Records), j.Replace)
}
func (j Close) String() string { return "close" }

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
}
