package local

import (
	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/schemacheck"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// Output collects the effects of a call to the Table, which does no I/O itself. The node carries them out.
type Output struct {
	Jobs       []job.Job
	Replies    []Reply
	LogEntries []LogEntry
	// Released has the pending Produce requests whose bytes are no longer needed. It
	// takes effect before Replies.
	Released []wire.Caller

	Appended  []AppendResult // for the callers of AppendLocal
	Reads     []ReadResult   // for the callers of ReadLocal
	Verify    []Verification // for transaction coordinators
	Confirmed []Confirmation // for the callers of Confirm

	SchemaRequests []schemacheck.Request // for the schema registry; see Table.SchemaResponse

	AlterISR []ISRProposal     // for the controller
	Follow   []Follow          // for the fetcher; the last entry of a partition applies
	Progress []ProgressTo      // this follower's synced offsets, for their leaders
	Checks   []Check           // messages with which replicas confirm that a broker still leads
	Repairs  []RepairTo        // messages with which replicas repair a corrupt log
	Corrupt  []wire.CorruptLog // corrupt logs, which can neither lead nor be in sync
	// Unavailable has the partitions of internal topics that are newly offline or suspended. Another broker
	// may lead them before this one's lease ends, so their coordinators must stop serving.
	Unavailable []Unavailable
	// Checkpoint says that a checkpoint was requested, to save a high watermark.
	Checkpoint bool
	// Candidacies, if not nil, describes this broker's logs of partitions that have no leader, so that the
	// controller can elect one. It is encoded as the value of the tagged field candidate.TagLogs.
	Candidacies []byte
	// VerifiedLogs, if not nil, is the new value of wire.TagVerified.
	VerifiedLogs []byte
}

// Unavailable names a partition in Output.Unavailable.
type Unavailable struct {
	Topic     string
	Partition int32
}

// ReportUnavailable adds p to out.Unavailable if it belongs to an internal topic.
func (p *Partition) ReportUnavailable(out *Output) {
	if metadata.IsInternal(p.Topic.Name) {
		out.Unavailable = append(out.Unavailable, Unavailable{p.Topic.Name, p.Index})
	}
}

// Reply is a response with its recipient.
type Reply = wire.Reply

// LogEntry is a log message.
type LogEntry = component.LogEntry

// AppendResult is the outcome of a LocalAppend.
type AppendResult struct {
	ID   uint64
	Base record.Offset // the batch's first offset, or -1 if it was not appended
	Err  error         // as for a produce with acks=all
}

// ReadResult is the outcome of a LocalRead. Start and End are the log start and end offsets. Region locates
// the batches, and Compaction says how far their log has been compacted.
type ReadResult struct {
	ID                        uint64
	Err                       error // as for a consumer's fetch
	Start, HighWatermark, End record.Offset
	Region                    storage.Region
	Compaction                storage.Compaction
}

// A Verification asks the transaction coordinator whether a partition belongs to a
// producer's ongoing transaction. Table.Verified must be called once for each.
type Verification struct {
	ID              uint64
	TransactionalID string
	Producer        record.ProducerID
	Epoch           record.ProducerEpoch
	Topic           string
	Partition       int32
	Add             bool // add the partition if it is missing (transaction version 2)
}

// Confirmation says that the broker led a partition at some time after AsOf.
type Confirmation struct {
	Topic     string
	Partition int32
	AsOf      clock.Instant
}

// ISRProposal is a leader's request to change an ISR (KIP-497). A partition has at
// most one until Table.HandleISROutcome is called.
type ISRProposal struct {
	Log            storage.LogID
	LeaderEpoch    record.LeaderEpoch
	PartitionEpoch metadata.PartitionEpoch // of the state that is to be changed
	ISR            []BrokerState           // in the order of the replicas
	// Declares and MaxBehind are those of replica.Proposal.
	Declares  bool
	MaxBehind int
}

// BrokerState is an ISR member with its broker epoch (KIP-903).
type BrokerState struct {
	Node  metadata.NodeID
	Epoch metadata.BrokerEpoch
}

// Follow tells the fetcher a partition's leader and fetch position. It replaces the
// previous one, whose responses must no longer be passed to Received.
type Follow struct {
	Log              storage.LogID
	Leader           metadata.NodeID // NoNode stops fetching
	LeaderEpoch      record.LeaderEpoch
	Offset           record.Offset      // log end offset
	LastFetchedEpoch record.LeaderEpoch // of the record before Offset, or NoEpoch
	LogStart         record.Offset
	HighWatermark    record.Offset
	Paused           bool // until the next Follow
	Throttled        bool // see fetcher.Follow, also for the following
	Backlogged       bool
	HasConsumers     bool
}

// ProgressTo is a follower's progress in one partition, to be sent to its leader, To. Durable is the offset
// below which the follower has synced its log.
type ProgressTo struct {
	To          metadata.NodeID
	Log         storage.LogID
	LeaderEpoch record.LeaderEpoch
	Durable     record.Offset
	LogStart    record.Offset
}

// Check is a LeaderCheck with its recipient.
type Check struct {
	To  metadata.NodeID
	Req *wire.LeaderCheck
}

// RepairTo is a repair message with its recipient.
type RepairTo struct {
	To  metadata.NodeID
	Req *wire.Repair
}

// Stats holds counters that only grow.
type Stats struct {
	ProduceRequests int64
	FetchRequests   int64
	FetchLooks      int64 // partitions examined for fetches
	BytesIn         int64 // accepted batches
	BatchesIn       int64
	RecordsIn       int64
	Duplicates      int64 // retried batches and markers that were not appended again
	BytesOut        int64 // to consumers

	ReplicatedBatches  int64 // from leaders
	ReplicatedBytes    int64 // from leaders
	ReplicatedBytesOut int64 // to followers
	ISRProposals       int64
	StaleReports       int64 // progress reports that were ignored
	Truncations        int64

	RetentionDeletions  int64 // times that retention advanced a log start offset
	Compactions         int64 // completed passes
	CompactionFailures  int64
	CleanerReadBytes    int64
	CleanerWrittenBytes int64

	ScrubPasses      int64 // completed passes over all logs
	ScrubbedBytes    int64
	ScrubCorruptions int64 // steps that found corrupt or unreadable bytes
	ScrubRepairs     int64 // of those, the ones in a log that has other replicas
	ScrubFailures    int64 // steps skipped after another error

	Repairs       int64 // corrupt logs that became whole without being discarded
	RepairedBytes int64 // copied into corrupt logs from other replicas
}
