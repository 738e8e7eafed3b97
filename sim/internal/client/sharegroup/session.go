package sharegroup

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/sim/internal/checker/share"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/record"
)

// recordLimitMode is the acquire mode in which MaxRecords is exact (KIP-1206).
const recordLimitMode = 1

// session is the consumer's state of its share session with one node.
type session struct {
	epoch      int32           // of the next request
	partitions []storage.LogID // as of the last request
	// held lists the records that the node has delivered and the consumer has not acknowledged, by partition and
	// offset. Their locks may have expired. They outlast the session.
	held []heldRecord
	// last is the most recent record that the node has delivered.
	last heldRecord
}

// consume fetches from or acknowledges to one of the nodes that lead the wanted partitions or hold locks for the
// consumer.
func (c *consumer) consume(wanted []storage.LogID) {
	byNode := c.groupByLeader(wanted)
	var nodes []int
	for node, partitions := range byNode {
		if len(partitions) > 0 || len(c.sessions[node].held) > 0 {
			nodes = append(nodes, node)
		}
	}
	if len(nodes) == 0 {
		return
	}
	node := pick(c.Rand, nodes...)
	s := &c.sessions[node]
	if s.epoch == share.OpenSession { // the first request of a session cannot acknowledge
		c.fetch(node, byNode[node], nil)
		return
	}
	if c.ClosesSessions && !c.acceptsAll && len(s.held) > 0 && c.Rand.IntN(8) == 0 {
		c.closeSession(node)
		return
	}
	acks := c.drawAcknowledgements(s)
	if len(acks) > 0 && c.Rand.IntN(3) == 0 {
		c.acknowledge(node, s.epoch, acks)
	} else {
		c.fetch(node, byNode[node], acks)
	}
}

// closeSession closes the session with a node by either API, and gives up its records.
func (c *consumer) closeSession(node int) {
	c.Count("close a session with records")
	s := &c.sessions[node]
	s.held = nil
	if c.Rand.IntN(2) == 0 {
		c.acknowledge(node, share.CloseSession, nil)
		return
	}
	c.Describe(fmt.Sprintf("close the session with n%d by a share fetch", node+1))
	resp, _ := c.SendToNode(node, &kmsg.ShareFetchRequest{GroupID: &c.group.ID, MemberID: new(c.memberID), ShareSessionEpoch: share.CloseSession})
	c.abandonSession(s, resp == nil)
}

// groupByLeader returns the partitions of each node, and looks up one unknown leader. A partition of a deleted topic
// stays with the session that has it.
func (c *consumer) groupByLeader(partitions []storage.LogID) [][]storage.LogID {
	byNode := make([][]storage.LogID, len(c.sessions))
	lookingUp := false
	for _, id := range partitions {
		node := slices.IndexFunc(c.sessions, func(s session) bool { return slices.Contains(s.partitions, id) })
		name, exists := c.nameOf(id)
		if exists {
			node = c.Conns.Leader(name)
		}
		switch {
		case node >= 0:
			byNode[node] = append(byNode[node], id)
		case exists && !lookingUp:
			c.Describe("look up the leader of " + name.String())
			c.Conns.LookUpLeader(name)
			lookingUp = true
		}
	}
	return byNode
}

// fetch sends a ShareFetch that makes partitions the content of the session with a node.
func (c *consumer) fetch(node int, partitions []storage.LogID, acks []acknowledgement) {
	s := &c.sessions[node]
	req := &kmsg.ShareFetchRequest{GroupID: &c.group.ID, MemberID: new(c.memberID), ShareSessionEpoch: s.epoch, IsRenewAck: hasRenewal(acks)}
	if !req.IsRenewAck { // a renewing fetch must have no wait and no limits
		c.drawLimits(req)
	}
	s.prepareRequest(req, partitions, acks)
	c.Describe(fmt.Sprintf("share fetch from n%d with %d acknowledgements", node+1, len(acks)))
	resp, _ := c.SendToNode(node, req)
	r, _ := resp.(*kmsg.ShareFetchResponse)
	unreachable := r == nil
	if unreachable || r.ErrorCode != 0 {
		c.abandonSession(s, unreachable)
		return
	}
	s.epoch++
	c.handleFetch(s, req, r)
}

// prepareRequest makes partitions the content of the session. It lists in req those that are new or have
// acknowledgements, and those to remove from the session.
func (s *session) prepareRequest(req *kmsg.ShareFetchRequest, partitions []storage.LogID, acks []acknowledgement) {
	if s.epoch == share.OpenSession {
		s.partitions = nil
	}
	// Every partition that the request names joins the session, also if it only has acknowledgements.
	partitions = slices.Clone(partitions)
	for _, a := range acks {
		if !slices.Contains(partitions, a.partition) {
			partitions = append(partitions, a.partition)
		}
	}
	for _, id := range partitions {
		part := kmsg.ShareFetchRequestTopicPartition{Partition: id.Partition}
		for _, b := range batchesOf(acks, id) {
			part.AcknowledgementBatches = append(part.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch(b))
		}
		if len(part.AcknowledgementBatches) == 0 && slices.Contains(s.partitions, id) {
			continue
		}
		i := slices.IndexFunc(req.Topics, func(t kmsg.ShareFetchRequestTopic) bool { return t.TopicID == id.Topic })
		if i < 0 {
			i = len(req.Topics)
			req.Topics = append(req.Topics, kmsg.ShareFetchRequestTopic{TopicID: id.Topic})
		}
		req.Topics[i].Partitions = append(req.Topics[i].Partitions, part)
	}
	for _, id := range s.partitions {
		if !slices.Contains(partitions, id) {
			forgotten := kmsg.ShareFetchRequestForgottenTopicsData{TopicID: id.Topic, Partitions: []int32{id.Partition}}
			req.ForgottenTopicsData = append(req.ForgottenTopicsData, forgotten)
		}
	}
	s.partitions = partitions
}

// drawLimits gives a fetch a random wait time and random limits. A consumer that accepts every record and never
// misbehaves (acceptsAll) gets fixed, generous limits.
func (c *consumer) drawLimits(req *kmsg.ShareFetchRequest) {
	req.MaxWaitMillis = c.Boundary.WaitMillis(c.Rand, int32(min(c.Timeout.Milliseconds(), 80)))
	req.MinBytes, req.MaxBytes = 1, 1<<20
	req.MaxRecords, req.BatchSize = 500, 500
	if c.acceptsAll {
		return
	}
	req.MaxBytes = max(1, c.Boundary.ByteLimit(c.Rand, int32(64)<<c.Rand.IntN(10), 0))
	req.MaxRecords = pick[int32](c.Rand, 1, 2, 3, 10, 50, 500, math.MaxInt32)
	req.BatchSize = pick(c.Rand, 1, 4, req.MaxRecords)
	req.ShareAcquireMode = pick[int8](c.Rand, 0, recordLimitMode)
}

// abandonSession makes the next request to a node open a new session. If the node has not responded, the leaders
// of the session's partitions are looked up again.
func (c *consumer) abandonSession(s *session, unreachable bool) {
	s.epoch = share.OpenSession
	if unreachable {
		for _, id := range s.partitions {
			c.invalidateLeader(id)
		}
	}
}

func (c *consumer) invalidateLeader(id storage.LogID) {
	if name, exists := c.nameOf(id); exists {
		c.Conns.InvalidateLeader(name)
	}
}

// handleFetch checks a response, and adds its records to those that the consumer holds.
func (c *consumer) handleFetch(s *session, req *kmsg.ShareFetchRequest, resp *kmsg.ShareFetchResponse) {
	delivered := 0
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			got := &t.Partitions[i]
			id := storage.LogID{Topic: t.TopicID, Partition: got.Partition}
			if !slices.Contains(s.partitions, id) || got.ErrorCode != 0 && len(got.AcquiredRecords) > 0 {
				c.Conns.Violate("ShareFetch returns a partition outside the session, or records with an error")
				return
			}
			if (kclient.TopicPartition{}).Moved(got.ErrorCode) {
				c.invalidateLeader(id)
			}
			delivered += c.hold(s, id, got)
		}
	}
	if isExact := req.ShareAcquireMode == recordLimitMode || req.IsRenewAck; isExact && delivered > int(req.MaxRecords) {
		c.Conns.Violate(fmt.Sprintf("ShareFetch exceeds the record limit: %d records, want at most %d", delivered, req.MaxRecords))
	}
}

// hold adds the acquired offsets of a partition to those that the consumer holds, and returns how many are records
// that an application would see.
func (c *consumer) hold(s *session, id storage.LogID, got *kmsg.ShareFetchResponseTopicPartition) (delivered int) {
	if len(got.AcquiredRecords) == 0 {
		return 0
	}
	// offsets lists the records that an application would see. Any other acquired offset is a gap, unless the response
	// could not be decoded.
	offsets, intact := c.Checker.CheckDelivery(share.Key{Group: c.group.ID, Log: id}, got)
	for _, acquired := range got.AcquiredRecords {
		for offset := record.Offset(acquired.FirstOffset); offset <= record.Offset(acquired.LastOffset); offset++ {
			_, isRecord := slices.BinarySearch(offsets, offset)
			s.last = heldRecord{partition: id, offset: offset, isGap: intact && !isRecord, isCorrupt: !intact}
			i, isHeld := slices.BinarySearchFunc(s.held, s.last, compareHeld)
			if isHeld {
				s.held[i] = s.last
			} else {
				s.held = slices.Insert(s.held, i, s.last)
			}
		}
	}
	return len(offsets)
}

func compareHeld(a, b heldRecord) int {
	return cmp.Or(
		slices.Compare(a.partition.Topic[:], b.partition.Topic[:]),
		cmp.Compare(a.partition.Partition, b.partition.Partition),
		cmp.Compare(a.offset, b.offset),
	)
}

// acknowledge sends a ShareAcknowledge with the given session epoch. acks must be sorted by partition and offset.
func (c *consumer) acknowledge(node int, epoch int32, acks []acknowledgement) kmsg.Response {
	req := &kmsg.ShareAcknowledgeRequest{GroupID: &c.group.ID, MemberID: new(c.memberID), ShareSessionEpoch: epoch, IsRenewAck: hasRenewal(acks)}
	// The first acknowledgement of each partition adds the entry for all of them.
	for i, a := range acks {
		if i > 0 && a.partition == acks[i-1].partition {
			continue
		}
		if i == 0 || a.partition.Topic != acks[i-1].partition.Topic {
			req.Topics = append(req.Topics, kmsg.ShareAcknowledgeRequestTopic{TopicID: a.partition.Topic})
		}
		topic := &req.Topics[len(req.Topics)-1]
		topic.Partitions = append(topic.Partitions, kmsg.ShareAcknowledgeRequestTopicPartition{
			Partition:              a.partition.Partition,
			AcknowledgementBatches: batchesOf(acks, a.partition),
		})
	}
	s := &c.sessions[node]
	c.Describe(fmt.Sprintf("acknowledge %d records to n%d with session epoch %d", len(acks), node+1, epoch))
	resp, _ := c.SendToNode(node, req)
	r, _ := resp.(*kmsg.ShareAcknowledgeResponse)
	unreachable := r == nil
	if unreachable || r.ErrorCode != 0 || epoch == share.CloseSession {
		c.abandonSession(s, unreachable)
	} else {
		s.epoch++
	}
	return resp
}
