package partition

import (
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/internal/registry/schemacheck"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/job"
)

// Moment is the time of an event.
type Moment = component.Moment

// Out collects the effects of a call to the Table, which does no I/O itself. The node carries them out.
type Out struct {
	Jobs    []job.Job
	Replies []Reply
	Lines   []Line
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
	Damaged  []wire.DamagedLog // corrupt logs, which can neither lead nor be in sync
	// Unavailable has the partitions of internal topics that have just gone offline. Another broker
	// may lead them before this one's lease ends, so their coordinators must stop serving.
	Unavailable []Unavailable
	// Checkpoint says that a checkpoint was requested, to save a high watermark.
	Checkpoint bool
	// Candidacies, if not nil, describes this broker's logs of partitions that have no leader, so that the
	// controller can elect one. It is encoded as the value of the tagged field candidate.TagLogs.
	Candidacies []byte
}

// Unavailable names a partition in Out.Unavailable.
type Unavailable struct {
	Topic     string
	Partition int32
}

// unavailable adds p to o.Unavailable if it belongs to an internal topic.
func (o *Out) unavailable(p *Partition) {
	if metadata.IsInternal(p.topic.Name) {
		o.Unavailable = append(o.Unavailable, Unavailable{p.topic.Name, p.index})
	}
}

// Reply is a response with its recipient.
type Reply = wire.Reply

// Line is a log message.
type Line = component.Line

func (o *Out) reply(c wire.Caller, r wire.Response) {
	o.Replies = append(o.Replies, Reply{Caller: c, Response: r})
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
