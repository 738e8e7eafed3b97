package storage

import (
	"encoding/hex"
	"errors"
	"fmt"
	"strconv"

	"github.com/pawlbroker/pawl/storage/record"
	"github.com/pawlbroker/pawl/storage/vfs"
)

var (
	// ErrOutOfRange means that an offset is below the log start or above the log end.
	ErrOutOfRange = errors.New("offset out of range")
	// ErrNoSpace means that the disk is full. Every log is unchanged, and the store is still
	// usable.
	ErrNoSpace = vfs.ErrNoSpace
	// ErrNotNext means that an append does not start at the log end offset, because an earlier
	// append hit a full disk. Nothing was appended.
	ErrNotNext = errors.New("append is not at the log end offset")
	// ErrGone means that the data of a View, an immutable snapshot of a log, was truncated or deleted after the view
	// was taken. The caller can retry with a newer view.
	ErrGone = errors.New("log was truncated or deleted during the read")
	// ErrUnread means that an I/O error prevented a read that a change to the log requires. The log
	// is unchanged.
	ErrUnread = errors.New("log cannot be read")
	// ErrUnknownLog means that the log was never appended to, or was deleted.
	ErrUnknownLog = errors.New("unknown log")
)

// A CorruptionError reports corruption: durable bytes differ from what was written. A log never serves
// such bytes.
type CorruptionError = vfs.CorruptionError

// LogID identifies a partition's log. It uses the topic id instead of the name, so that a
// re-created topic shares nothing with the deleted one.
type LogID struct {
	Topic     [16]byte
	Partition int32
}

// String returns the id as it appears in file names.
func (id LogID) String() string { return string(id.append(nil)) }

func (id LogID) append(b []byte) []byte {
	b = append(hex.AppendEncode(b, id.Topic[:]), '-')
	return strconv.AppendInt(b, int64(id.Partition), 10)
}

// Less orders ids by topic, then partition.
func (id LogID) Less(other LogID) bool {
	if id.Topic != other.Topic {
		return string(id.Topic[:]) < string(other.Topic[:])
	}
	return id.Partition < other.Partition
}

// A Region is a range of whole batches in a segment file. Its bytes may disappear, but never
// change.
type Region struct {
	Log  LogID
	File vfs.File
	Pos  int64 // bytes
	Len  int64 // bytes
	// Base is the base offset of the first batch, if HasBase is set; see CheckOffsets.
	Base    record.Offset
	HasBase bool
	// Next is the offset after the last batch. Only View.Find and View.Read are sure to set it.
	Next record.Offset
}

// A RegionError reports that a region could not be read while it was being sent. A file that has
// become shorter is not a RegionError, since regions may disappear.
type RegionError struct {
	Region Region
	Err    error
}

func (e *RegionError) Error() string {
	return fmt.Sprintf("read %s, %d bytes at %d of a segment: %v", e.Region.Log, e.Region.Len, e.Region.Pos, e.Err)
}

func (e *RegionError) Unwrap() error { return e.Err }

// A Write is the batches that one Append job adds to one log. Their offsets and leader epochs are
// already assigned, and start at the log end offset.
type Write struct {
	Log     LogID
	Batches []record.Batch
	// SegmentBytes is the largest size of a segment with several batches. Kafka: segment.bytes.
	SegmentBytes int64
	// PageCache acknowledges once the bytes are in the page cache, as Kafka
	// does. Otherwise the write is durable when Commit returns.
	PageCache bool
	// SkipJournal lets a PageCache write go to its segment without a copy in the journal. A sync of the journal for
	// another log then does not make it durable. Releases without SkipJournal cannot read a journal with such a write.
	SkipJournal bool
	// WriteBack makes a PageCache write wait until the device has accepted its bytes, though they are not durable. That
	// slows a writer to the speed of the disk.
	WriteBack bool
	// AppendTime replaces the records' timestamps, unless it is
	// record.NoTimestamp. Kafka: message.timestamp.type=LogAppendTime.
	AppendTime record.Timestamp
	// SegmentMillis is the span of timestamps at which the log rolls, less up to
	// JitterMillis; 0 means never. Kafka: segment.ms and segment.jitter.ms.
	SegmentMillis, JitterMillis int64
	// Now is the time of the append. It dates records that have no timestamp.
	Now record.Timestamp
	// Source is the compaction state of the log that the batches were copied from.
	Source Compaction
	// Watermarks are saved with the write, and are as durable as it. They may belong to any log of the store.
	Watermarks []Watermark
}

// EpochStart is a leader epoch and the first offset written in it.
type EpochStart struct {
	Epoch record.LeaderEpoch
	Start record.Offset
}

// Recovered describes the contents of a data directory after recovery.
type Recovered struct {
	// QuorumCorruption is why the quorum's journal was moved to the directory QuorumBackup, or nil.
	QuorumCorruption *CorruptionError
	QuorumBackup     string

	Logs    []RecoveredLog // by id
	Quorum  [][]byte       // the quorum's records, oldest first
	Clean   bool           // the last process shut down cleanly
	Groups  int64          // commit groups replayed from the journal
	Bytes   int64          // bytes replayed from the journal
	Spares  int            // files that were kept for reuse; the next checkpoint removes them
	Missing bool           // the directory was empty: this is the first start

	// SalvageCause is why OpenOrSalvage rebuilt the store, or nil. SalvageDir has the old files. It is also set
	// while the store awaits a journal that was missing from its volume, and after a restoration from that journal.
	SalvageCause *CorruptionError
	SalvageDir   string
}

// RecoveredLog is one log as recovered.
type RecoveredLog struct {
	ID         LogID
	View       View
	Snapshot   []byte           // the partition snapshot in the last checkpoint
	After      []BatchInfo      // the batches appended after Snapshot was taken, in order
	Corruption *CorruptionError // not nil if the log must not be served
	Unread     bool             // Damage is an I/O error, so the next Open may find the log intact
	TailLost   bool             // this Open truncated the log, because unsynced appends were lost
	// Incomplete is set if Corruption is only missing bytes, which Store.Patch can restore. The other
	// fields are valid.
	Incomplete bool
	// Watermark is the log's last saved high watermark, if HasWatermark is set.
	Watermark    record.Offset
	HasWatermark bool
	// SnapshotParts is Snapshot in parts, if any of them is shared.
	SnapshotParts []Part
}

// BatchInfo holds the fields of a batch from which producer state is built.
type BatchInfo struct {
	BaseOffset    record.Offset
	LastOffset    record.Offset
	ProducerID    record.ProducerID
	ProducerEpoch record.ProducerEpoch
	BaseSequence  record.Sequence
	MaxTimestamp  record.Timestamp
	Attributes    int16

	Transactional bool
	IsMarker      bool
	Marker        record.Marker
}

// Snapshot is a partition's state at its log end offset, opaque to storage. The next checkpoint
// stores it, and recovery returns it.
type Snapshot struct {
	Log  LogID
	Data []byte
	// EncodeParts, unless it is nil, returns the data instead. The store calls it at most once, usually in FinishCheckpoint.
	EncodeParts func() []Part
}

// Bytes returns the snapshot's data.
func (s Snapshot) Bytes() []byte { return joinParts(s.parts()) }

func (s Snapshot) parts() []Part {
	if s.EncodeParts != nil {
		return s.EncodeParts()
	}
	return plainParts(s.Data)
}

// TimestampOffset is the result of a lookup by timestamp.
type TimestampOffset struct {
	Offset    record.Offset
	Timestamp record.Timestamp
	Epoch     record.LeaderEpoch
}
