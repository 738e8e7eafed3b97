package sharegroup

import (
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/kernel"
	"github.com/pawlbroker/pawl/storage"
)

// The member epochs with which a consumer joins and leaves its group.
const (
	joinEpoch  = 0
	leaveEpoch = -1
)

// retryBackoff is the time from a failed heartbeat to the next.
const retryBackoff = 100 * time.Millisecond

// consumer is a share consumer. This file has its membership, session.go its fetches, acknowledgements.go what it
// does with its records, and misbehave.go its faults.
type consumer struct {
	*Client
	group *Group
	// acceptsAll makes the consumer accept every record at once, and never misbehave.
	acceptsAll bool

	memberID      string
	memberEpoch   int32
	nextHeartbeat clock.Instant
	// missedResponse says that the last heartbeat failed, so that the next must ask for the whole assignment.
	missedResponse bool
	assigned       []storage.LogID
	sessions       []session // by node

	// oldConns carried the sessions that the consumer has replaced. It closes them in its first turn from closeOldAt on.
	oldConns   *kafka.Cluster
	closeOldAt clock.Instant
}

// StartConsumer starts a consumer that accepts, releases, rejects and renews records, and sometimes misbehaves.
func (w *Workload) StartConsumer(name string, g *Group, maxPause time.Duration) *Client {
	return w.newConsumer(name, g, maxPause).Client
}

// StartDrainer starts a consumer that accepts every record of its assignment.
func (w *Workload) StartDrainer(name string, g *Group) *Client {
	c := w.newConsumer(name, g, 20*time.Millisecond)
	c.acceptsAll = true
	return c.Client
}

func (w *Workload) newConsumer(name string, g *Group, maxPause time.Duration) *consumer {
	c := &consumer{Client: w.newClient(name, maxPause), group: g, oldConns: w.Connect(), closeOldAt: clock.Never}
	c.restart()
	c.TakeTurns(c.takeTurn)
	return c
}

// restart makes the consumer a new member, which knows nothing of the previous one's records and sessions.
func (c *consumer) restart() {
	c.lastMemberID++
	c.memberID = fmt.Sprintf("share-member-%07dAA", c.lastMemberID) // 22 characters, like an encoded UUID
	c.memberEpoch = joinEpoch
	c.nextHeartbeat = 0
	c.assigned = nil
	c.sessions = make([]session, c.Conns.Nodes())
}

// takeTurn performs the consumer's next action, which sends at most one request. While the group is vacated, so that
// its offsets can be reset, the consumer stays out of it but keeps fetching, which needs no membership.
func (c *consumer) takeTurn() {
	image := c.Image()
	needsConfigs := len(image.GroupConfigs(c.group.ID)) == 0
	switch {
	case needsConfigs:
		c.Attempt("configure the share group", c.group.ConfigureRequest())
	case c.Kernel.Now() >= c.closeOldAt:
		c.Describe("close the connections of the replaced sessions")
		c.oldConns.Disconnect()
		c.closeOldAt = clock.Never
	case c.group.vacated && c.memberEpoch != joinEpoch:
		c.heartbeat(leaveEpoch)
	case !c.group.vacated && c.Kernel.Now() >= c.nextHeartbeat:
		c.heartbeat(c.memberEpoch)
	case !c.acceptsAll && kernel.Percent(c.Rand, c.MisbehavePercent):
		c.misbehave()
	default:
		c.consume(c.assigned)
	}
}

func (c *consumer) heartbeat(epoch int32) {
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: c.group.ID, MemberID: c.memberID, MemberEpoch: epoch}
	if epoch == joinEpoch || c.missedResponse {
		req.SubscribedTopicNames = c.Subscription
	}
	resp := c.sendToCoordinator(fmt.Sprintf("share heartbeat with epoch %d", epoch), c.group, req)
	c.missedResponse = !succeeded(resp)
	c.nextHeartbeat = c.Kernel.Now().Add(retryBackoff)
	if resp != nil {
		c.handleHeartbeat(epoch, resp.(*kmsg.ShareGroupHeartbeatResponse))
	}
}

func (c *consumer) handleHeartbeat(sentEpoch int32, resp *kmsg.ShareGroupHeartbeatResponse) {
	switch code := resp.ErrorCode; {
	case code == kafka.CodeUnknownMember, code == kafka.CodeFencedMemberEpoch, code == kafka.CodeGroupNotFound:
		if sentEpoch == joinEpoch {
			c.Conns.Violate("ShareGroupHeartbeat does not let a member join: " + kafka.CodeName(code))
		}
		c.Count("member fenced")
		c.memberEpoch = joinEpoch
	case code == kerr.UnsupportedVersion.Code:
		c.nextHeartbeat = c.Kernel.Now().Add(5 * retryBackoff)
	case code != 0:
	case sentEpoch == leaveEpoch:
		c.memberEpoch = joinEpoch
	// A misbehaving consumer sends futureEpoch, which no group reaches, so the coordinator must reject it.
	case sentEpoch == futureEpoch || resp.MemberEpoch < max(sentEpoch, 1):
		c.Conns.Violate(fmt.Sprintf("ShareGroupHeartbeat accepts a wrong epoch: %d gets %d", sentEpoch, resp.MemberEpoch))
	default:
		c.memberEpoch = resp.MemberEpoch
		c.nextHeartbeat = c.Kernel.Now().Add(time.Duration(resp.HeartbeatIntervalMillis) * time.Millisecond)
		if resp.Assignment != nil {
			c.adopt(resp.Assignment)
		}
	}
}

func (c *consumer) adopt(assignment *kmsg.ShareGroupHeartbeatResponseAssignment) {
	c.assigned = nil
	for _, t := range assignment.TopicPartitions {
		for _, index := range t.Partitions {
			id := storage.LogID{Topic: t.TopicID, Partition: index}
			name, exists := c.nameOf(id)
			if slices.Contains(c.assigned, id) || exists && !slices.Contains(c.Subscription, name.Topic) {
				c.Conns.Violate(fmt.Sprintf("ShareGroupHeartbeat assigns a partition twice or without a subscription: %s", name))
			}
			c.assigned = append(c.assigned, id)
		}
	}
}
