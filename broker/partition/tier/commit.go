package tier

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/partition/tier/remotelog"
	"github.com/pawlbroker/pawl/broker/wire"
)

const (
	// commitRetryDelay is how long a leader waits for the metadata after a request, before it repeats its proposal.
	commitRetryDelay = 500 * time.Millisecond
	// maxCommitBytes is the size at which a request takes no more partitions, and changeOverheadBytes is what each
	// needs apart from its objects.
	maxCommitBytes      = 512 << 10
	changeOverheadBytes = 64
	// leader.proposeAt is when a proposal may be sent again. It is inFlight while the proposal is in the current
	// request.
	inFlight = clock.Never
)

// The committer sends the leaders' proposals to the controller. A leader is the tiering state of one partition that
// this node leads, and its proposal is the next version of the partition's metadata.RemoteLog. One request is in flight
// at a time. The outcome reaches a leader only through the metadata, so a lost response or a repeated request does no
// harm.
type committer struct {
	m        *Manager
	queue    []*leader
	inFlight []*leader
}

func (c *committer) add(l *leader) {
	if !l.awaitsCommit {
		l.awaitsCommit = true
		c.queue = append(c.queue, l)
	}
}

// send moves queued proposals into a new request, unless one is in flight.
func (c *committer) send() {
	if len(c.inFlight) > 0 {
		return
	}
	bytes := 0
	for len(c.queue) > 0 && bytes < maxCommitBytes {
		l := c.queue[0]
		c.queue[0], c.queue = nil, c.queue[1:]
		l.awaitsCommit = false
		if l.resigned || l.proposal == nil {
			continue
		}
		l.proposeAt = inFlight
		c.inFlight = append(c.inFlight, l)
		c.m.out.Commit = append(c.m.out.Commit, wire.RemoteLogChange{LeaderEpoch: l.epoch, Log: l.proposal})
		bytes += changeOverheadBytes + len(l.proposal.Objects)*remotelog.DescriptorBytes
	}
}

// done ends the request in flight, and schedules a retry of each of its proposals.
func (c *committer) done() {
	for _, l := range c.inFlight {
		if l.proposeAt == inFlight { // otherwise the metadata has arrived first
			l.proposeAt = c.m.at.Now.Add(commitRetryDelay)
			l.wake(l.proposeAt)
		}
	}
	c.inFlight = nil
}
