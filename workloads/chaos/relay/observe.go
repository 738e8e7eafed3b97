package relay

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// partition resolves a topic that a message gives either by name or by id.
func (r *Relay) partition(topic string, id [16]byte, index int32) Partition {
	return Partition{cmp.Or(topic, r.topics[id]), index}
}

// observeRequest summarizes body in req, and notes the members and partitions that it names. The caller holds mu.
func (r *Relay) observeRequest(req *Request, body kmsg.Request) {
	member := func(heartbeat kmsg.Key, group, id string) {
		if id != "" {
			r.members[Member{req.Client, heartbeat, group, id}] = true
			req.Client.inGroup = true
		}
	}
	commit := func(kind Kind, group *string, g Range) {
		if group != nil {
			req.Kind, req.group, req.Ranges = kind, *group, append(req.Ranges, g)
			req.Advances = req.Advances || g.End > r.committed[req.subscription(g)][g.Index]
		}
	}
	switch body := body.(type) {
	case *kmsg.JoinGroupRequest:
		req.Client.rebalancing = true
		req.Client.note(Event{Kind: Rebalancing, Text: "sent JoinGroup"})
		member(kmsg.Heartbeat, body.Group, body.MemberID)
	case *kmsg.LeaveGroupRequest:
		req.leaves = true
	case *kmsg.SyncGroupRequest:
		member(kmsg.Heartbeat, body.Group, body.MemberID)
	case *kmsg.ConsumerGroupHeartbeatRequest:
		member(req.Key, body.Group, body.MemberID)
		req.leaves = body.MemberEpoch < 0
	case *kmsg.ShareGroupHeartbeatRequest:
		member(req.Key, body.GroupID, body.MemberID)
		req.leaves = body.MemberEpoch < 0
	case *kmsg.StreamsGroupHeartbeatRequest:
		member(req.Key, body.Group, body.MemberID)
		req.leaves = body.MemberEpoch < 0
	case *kmsg.FetchRequest:
		req.ReadsUncommitted = body.IsolationLevel == 0
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				r.noteFetched(req.Client, r.partition(t.Topic, t.TopicID, p.Partition), 0)
			}
		}
	case *kmsg.ProduceRequest:
		req.Kind, req.Producer = Produce, Producer{Acks: body.Acks, Transactional: body.TransactionID != nil}
		req.Client.activity.WriteFailed = true // until its response
		keepsBatches := r.batchBytes < maxBatchBytes
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				start, end := batchOffsets(p.Records)
				req.Ranges = append(req.Ranges, Range{r.partition(t.Topic, t.TopicID, p.Partition), start - end, 0})
				var batch kmsg.RecordBatch
				req.Producer.Idempotent = batch.ReadFrom(p.Records) == nil && batch.ProducerID >= 0
				req.Producer.HasFirstSequence = req.Producer.HasFirstSequence || req.Producer.Idempotent && batch.FirstSequence == 0
				if keepsBatches {
					req.Batches = append(req.Batches, slices.Clone(p.Records))
					r.batchBytes += len(p.Records)
				}
			}
		}
	case *kmsg.OffsetCommitRequest:
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				commit(Commit, &body.Group, Range{r.partition(t.Topic, t.TopicID, p.Partition), 0, p.Offset})
			}
		}
	case *kmsg.TxnOffsetCommitRequest:
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				commit(TxnOffsets, &body.Group, Range{r.partition(t.Topic, t.TopicID, p.Partition), 0, p.Offset})
			}
		}
	case *kmsg.ShareFetchRequest:
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				partition := r.partition("", t.TopicID, p.Partition)
				r.noteFetched(req.Client, partition, 0)
				for _, b := range p.AcknowledgementBatches {
					commit(Commit, body.GroupID, Range{partition, b.FirstOffset, b.LastOffset + 1})
				}
			}
		}
	case *kmsg.ShareAcknowledgeRequest:
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				for _, b := range p.AcknowledgementBatches {
					commit(Commit, body.GroupID, Range{r.partition("", t.TopicID, p.Partition), b.FirstOffset, b.LastOffset + 1})
				}
			}
		}
	case *kmsg.EndTxnRequest:
		req.Kind = TxnAbort
		if body.Commit {
			req.Kind, req.Advances = TxnCommit, true
		}
	}
}

// observeResponse adds the outcome to req, and returns the offsets of the records in body. The caller holds mu.
func (r *Relay) observeResponse(req *Request, body kmsg.Response) (fetched []Range) {
	noteError := func(code int16) { req.ErrorCode = cmp.Or(req.ErrorCode, code) }
	switch body := body.(type) {
	case *kmsg.MetadataResponse:
		for _, t := range body.Topics {
			if t.Topic != nil {
				r.topics[t.TopicID] = *t.Topic
			}
		}
	case *kmsg.SyncGroupResponse:
		req.Client.rebalancing = body.ErrorCode != 0
		noteError(body.ErrorCode)
		if body.ErrorCode == 0 {
			r.noteAssignment(req.Client, classicAssignment(body.MemberAssignment))
		}
	case *kmsg.HeartbeatResponse:
		req.Client.rebalancing = body.ErrorCode != 0
		noteError(body.ErrorCode)
	case *kmsg.ConsumerGroupHeartbeatResponse:
		req.Client.rebalancing = body.ErrorCode != 0 || body.Assignment != nil
		noteError(body.ErrorCode)
		if body.Assignment != nil {
			var assigned []Partition
			for _, t := range body.Assignment.Topics {
				for _, index := range t.Partitions {
					assigned = append(assigned, r.partition("", t.TopicID, index))
				}
			}
			r.noteAssignment(req.Client, assigned)
		}
	case *kmsg.ShareGroupHeartbeatResponse:
		req.Client.rebalancing = body.ErrorCode != 0
		noteError(body.ErrorCode)
	case *kmsg.StreamsGroupHeartbeatResponse:
		req.Client.rebalancing = body.ErrorCode != 0
		noteError(body.ErrorCode)
		if body.ActiveTasks != nil {
			req.Client.activity.Assigned = r.Now()
			req.Client.note(Event{Kind: Assigned, Text: "was assigned tasks"}) // a task does not name its topics
		}
	case *kmsg.FetchResponse:
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				if start, end := batchOffsets(p.RecordBatches); start < end {
					fetched = append(fetched, Range{r.partition(t.Topic, t.TopicID, p.Partition), start, end})
				}
			}
		}
	case *kmsg.ProduceResponse:
		req.Ranges = slices.Clone(req.Ranges)
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				noteError(p.ErrorCode)
				partition := r.partition(t.Topic, t.TopicID, p.Partition)
				if i := slices.IndexFunc(req.Ranges, func(g Range) bool { return g.Partition == partition }); i >= 0 && p.ErrorCode == 0 {
					count := req.Ranges[i].End - req.Ranges[i].Start
					req.Ranges[i] = Range{partition, p.BaseOffset, p.BaseOffset + count}
				}
			}
		}
	case *kmsg.OffsetCommitResponse:
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				noteError(p.ErrorCode)
			}
		}
	case *kmsg.TxnOffsetCommitResponse:
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				noteError(p.ErrorCode)
			}
		}
	case *kmsg.ShareFetchResponse:
		noteError(body.ErrorCode)
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				noteError(p.AcknowledgeErrorCode)
				for _, a := range p.AcquiredRecords {
					fetched = append(fetched, Range{r.partition("", t.TopicID, p.Partition), a.FirstOffset, a.LastOffset + 1})
				}
			}
		}
	case *kmsg.ShareAcknowledgeResponse:
		noteError(body.ErrorCode)
		for _, t := range body.Topics {
			for _, p := range t.Partitions {
				noteError(p.ErrorCode)
			}
		}
	case *kmsg.EndTxnResponse:
		noteError(body.ErrorCode)
	}
	if req.group != "" && req.Succeeded() {
		r.noteCommitted(req)
	}
	req.Delivers = len(fetched) > 0
	return fetched
}

func (r *Request) subscription(g Range) Subscription {
	return Subscription{r.group, g.Topic, r.Key == kmsg.ShareFetch || r.Key == kmsg.ShareAcknowledge}
}

func (r *Relay) noteCommitted(req *Request) {
	for _, g := range req.Ranges {
		s := req.subscription(g)
		if r.committed[s] == nil {
			r.committed[s] = map[int32]int64{}
		}
		r.committed[s][g.Index] = max(r.committed[s][g.Index], g.End)
	}
}

// noteAssignment replaces the partitions of a client.
func (r *Relay) noteAssignment(c *Client, assigned []Partition) {
	c.activity.Assigned = r.Now()
	c.note(Event{Kind: Assigned, Text: describeAssignment(assigned), Partitions: assigned})
	maps.DeleteFunc(r.assignees, func(_ Partition, assignee *Client) bool { return assignee == c })
	for _, p := range assigned {
		r.assignees[p] = c
	}
}

// classicAssignment returns the partitions of a SyncGroup response, and none if the group is not one of consumers.
func classicAssignment(encoded []byte) (assigned []Partition) {
	var assignment kmsg.ConsumerMemberAssignment
	if assignment.ReadFrom(encoded) != nil {
		return nil
	}
	for _, t := range assignment.Topics {
		for _, index := range t.Partitions {
			assigned = append(assigned, Partition{t.Topic, index})
		}
	}
	return assigned
}

func (r *Relay) noteFetched(c *Client, p Partition, end int64) {
	r.fetched[p], r.readers[p] = max(r.fetched[p], end), c
}

// recordFetch gives delivered records an entry of their own in the history, since a ShareFetch may be a commit too.
func (r *Relay) recordFetch(req *Request, fetched []Range) {
	for _, g := range fetched {
		r.noteFetched(req.Client, g.Partition, g.End)
	}
	if len(fetched) > 0 {
		r.record(&Request{Client: req.Client, Key: req.Key, Kind: Fetch, State: Completed, Delivers: true, Time: req.End, End: req.End, Ranges: fetched,
			ReadsUncommitted: req.ReadsUncommitted})
	}
}

// batchOffsets returns the range of offsets of the complete record batches in data.
func batchOffsets(data []byte) (start, end int64) {
	const lengthPrefixBytes = 12 // the base offset and the length
	var batch kmsg.RecordBatch
	for rest := data; batch.ReadFrom(rest) == nil && batch.Length > 0 && int(batch.Length) <= len(rest)-lengthPrefixBytes; {
		if len(rest) == len(data) {
			start = batch.FirstOffset
		}
		end = batch.FirstOffset + int64(batch.LastOffsetDelta) + 1
		rest = rest[lengthPrefixBytes+batch.Length:]
	}
	return start, end
}
