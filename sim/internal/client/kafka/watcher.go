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
	// Acked reports a produced batch that the broker has acknowledged at baseOffset.
	Acked(p history.Partition, baseOffset record.Offset, b record.Batch)
	// Spoiled reports that the bytes fetched at an offset are corrupt or not the requested batch.
	Spoiled(p history.Partition, offset record.Offset, problem string)

	// Deleting reports that a DeleteRecords request is about to be sent. An offset of -1 stands for
	// the high watermark.
	Deleting(p history.Partition, below record.Offset)
	// Deleted reports the log start offset in a DeleteRecords response.
	Deleted(p history.Partition, logStart record.Offset)

	// Begins returns the highest log start offset reported to any client.
	Begins(p history.Partition) record.Offset
	// Known returns the end offset of the records that clients have seen.
	Known(p history.Partition) record.Offset
	// Ends reports the log end offset in a response. knownEnd is what Known returned when the
	// request was sent.
	Ends(p history.Partition, knownEnd, logEnd record.Offset)

	// OutOfRange reports OFFSET_OUT_OF_RANGE for a fetch offset.
	OutOfRange(p history.Partition, offset record.Offset)
	// Severed reports that OffsetForLeaderEpoch indicates a truncation below a consumed offset.
	Severed(p history.Partition, offset record.Offset)
	// Missed reports a wrong result of a timestamp lookup.
	Missed(p history.Partition, problem string)

	// Issued reports a new producer id.
	Issued(id record.ProducerID, epoch record.ProducerEpoch)
	// Refused reports a sequence error for a producer whose sequences were correct.
	Refused(p history.Partition, problem string)
}

// The reasons why a fetched batch with a valid CRC is rejected.
var (
	ErrWrongBatch  = errors.New("not the requested batch")
	ErrWrongOffset = errors.New("batch has the wrong base offset")
)
