package kafka

import (
	"errors"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/storage/record"
)

// A Watcher receives what simulated clients observe beyond the results of their operations, and
// checks it against what all other clients have seen. The replication checker implements it.
type Watcher interface {
	// Served reports a fetched batch. If it returns false, the client treats the batch as corrupt.
	Served(p history.Partition, b record.Batch) bool
	// Acked reports an acknowledged batch.
	Acked(p history.Partition, base record.Offset, b record.Batch)
	// Spoiled reports fetched bytes that are corrupt or not the requested batch.
	Spoiled(p history.Partition, at record.Offset, what string)
	// Deleting is called before DeleteRecords is sent; -1 stands for the high watermark. Deleted
	// reports the log start offset in its response.
	Deleting(p history.Partition, below record.Offset)
	Deleted(p history.Partition, start record.Offset)
	// Begins returns the highest log start offset reported to any client.
	Begins(p history.Partition) record.Offset
	// Known returns the end of the records that clients have seen. Ends reports a log end offset,
	// with the value of Known from when it was requested.
	Known(p history.Partition) record.Offset
	Ends(p history.Partition, known, end record.Offset)
	// OutOfRange reports OFFSET_OUT_OF_RANGE.
	OutOfRange(p history.Partition, at record.Offset)
	// Severed reports that OffsetForLeaderEpoch indicates a truncation below a consumed offset.
	Severed(p history.Partition, at record.Offset)
	// Missed reports a wrong result of a timestamp lookup.
	Missed(p history.Partition, what string)
	// Issued reports a new producer id.
	Issued(id record.ProducerID, epoch record.ProducerEpoch)
	// Refused reports a sequence error for a producer whose sequences were correct.
	Refused(p history.Partition, what string)
}

// The reasons why a fetched batch with a valid CRC is rejected.
var (
	ErrWrongBatch  = errors.New("not the requested batch")
	ErrWrongOffset = errors.New("batch has the wrong base offset")
)
