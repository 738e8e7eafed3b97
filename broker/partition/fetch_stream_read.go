package partition

// A stream does not wait for read jobs. A partition whose records need one has none until the job has completed, and the
// others go on. The result then waits in the partition for its turn.

import (
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/internal/local"
	"github.com/pawlbroker/pawl/broker/partition/internal/session"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// readBytes limits the stream's read jobs. A result cannot be split, so it must fit the window even if that shrinks a little.
func (s *fetchStream) readBytes() int64 { return s.responseBytes / 2 }

// readForStream completes a result that needs a read job, of which it runs one at a time for each follower.
func (pr *reader) readForStream(p *local.Partition, e *session.Entry, params *fetchParams, maxBytes int64, res *readResult, out *Output) {
	res.needsReadJob = false
	position := local.StreamPosition{Session: e.Session().ID(), LeaderEpoch: e.LeaderEpoch, Offset: e.Offset}
	read := p.EnsureCold().StreamReads[params.peer]
	switch {
	case read != nil && !read.Done:
		assert.Reached("partition: a stream goes on during a read")
	// A follower renews its grant only when a quarter of the window is used, so a larger result might never fit.
	case read == nil || read.Position != position || read.Exceeds(params.stream.responseBytes*3/4):
		read = &local.StreamRead{Position: position, MaxBytes: min(int64(e.MaxBytes), params.stream.readBytes()), Compaction: res.compaction}
		pr.submitStreamRead(p, params.peer, read, res, out)
	case read.Err != nil:
		res.fail(read.Err, params.version)
	default:
		res.region, res.compaction, res.exceedsRoom = read.Region, read.Compaction, read.Exceeds(maxBytes)
	}
}

func (pr *reader) submitStreamRead(p *local.Partition, follower metadata.NodeID, read *local.StreamRead, res *readResult, out *Output) {
	if p.Cold.StreamReads == nil {
		p.Cold.StreamReads = map[metadata.NodeID]*local.StreamRead{}
	}
	p.Cold.StreamReads[follower] = read
	ticket := pr.Events.Await(func(result job.Result, at EventTime, out *Output) {
		read.Done, read.Region, read.Err = true, result.Region, result.Err
		if read.Err == nil && read.Region.Len == 0 { // a later read may find more
			releaseStreamRead(p, follower)
		}
		pr.table.repairer.ReadFailed(p, result.Err, at, out)
		const followersOnly = true
		pr.table.fetches.notify(p, followersOnly, at, out)
	})
	out.Jobs = append(out.Jobs, job.Read{Ticket: ticket, View: p.View, From: read.Position.Offset, Limit: res.limit, MaxBytes: read.MaxBytes})
}

// releaseStreamRead discards a completed read, once a response has used or superseded it. p may be nil.
func releaseStreamRead(p *local.Partition, follower metadata.NodeID) {
	if p == nil || p.Cold == nil {
		return
	}
	if read := p.Cold.StreamReads[follower]; read != nil && read.Done {
		delete(p.Cold.StreamReads, follower)
	}
}
