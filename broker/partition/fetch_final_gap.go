package partition

// A consumer that has read the last record of a log that ends in a gap is sent that empty batch, and advances to the log
// end. Some clients do not:
//
//   - kafkajs and kafka-go ask for the same offset again at once. So an old fetch that has found only such gaps waits for
//     records, and gets the gaps when its time is up.
//   - kafka-python 2.0 fails, as it does at the empty batches of Kafka's cleaner. A mirror also has gaps where its source
//     has transaction markers, which that client can read. So its version of the request never gets a mirror's final gap.

import (
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	finalGapVersion       = 5  // first version that is sent the final gap of a mirror
	promptFinalGapVersion = 12 // first version whose clients all advance past one
)

// holdFinalGaps examines the results of a fetch's read jobs, and reports whether it has made the fetch wait again.
func (h *fetchHandler) holdFinalGaps(f *pendingFetch, at EventTime, out *Output) bool {
	// An incremental fetch would lose track of the entry. The clients above use no sessions.
	if !f.isConsumer() || f.forBackup || f.version >= promptFinalGapVersion || !f.session.Full() {
		return false
	}
	foundGap, hasResponse := false, at.Now >= f.deadline
	for i := range f.partitions {
		part := &f.partitions[i]
		// A job's region begins with an empty batch only if its view has no more records below the limit.
		if !part.needsReadJob || part.region.Len != record.HeaderSize || part.remote != nil && part.remote.View.End() < part.limit {
			hasResponse = hasResponse || part.region.Len > 0 || part.respondNow
			continue
		}
		if f.finalGaps == nil {
			f.finalGaps = map[*session.Entry]record.Offset{}
		}
		f.finalGaps[part.entry], foundGap = part.limit, true
		// A promoted mirror counts too, since it ends in its gap until the first producer has moved.
		if topic, ok := h.Image.TopicByID(part.partition.Topic.ID); ok && topic.Mirror != nil && f.version < finalGapVersion {
			part.region.Len, part.limit = 0, part.entry.Offset
		}
	}
	if !foundGap || hasResponse {
		return false
	}
	h.untrack(f)
	f.state = fetchWaiting
	h.tryComplete(f, at, out)
	return true
}
