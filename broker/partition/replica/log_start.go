package replica

import (
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/record"
)

// Empty reports whether the log has no records, counting in-flight appends.
func (r *Replica) Empty() bool { return r.logStart == r.logEnd }

// LogStartAdvanced tells the replica that the disk has deleted the records below start, which becomes the log start
// offset. It takes ownership of epochs, the leader epoch cache on disk after the deletion. It does nothing
// and returns false if the log start offset is already that high, or if a truncation is in flight, whose
// result will carry the log start offset.
func (r *Replica) LogStartAdvanced(start record.Offset, epochs []EpochStart) bool {
	if start <= r.logStart || r.truncating {
		return false
	}
	assert.That(start <= r.highWatermark, "replica: deletion of uncommitted records")
	r.logStart = start
	if f := r.followerState; f != nil {
		r.ResendProgress()
		f.unprovenHW = max(f.unprovenHW, r.synced)
	}
	// Keep the epochs of in-flight appends, which are not on disk yet. One of them may
	// begin exactly at start.
	for _, e := range r.epochs {
		if n := len(epochs); n == 0 || epochs[n-1].Epoch < e.Epoch {
			epochs = append(epochs[:n:n], e)
		}
	}
	r.epochs = epochs
	r.checkInvariants()
	return true
}
