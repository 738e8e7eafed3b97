package actor

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/boundary"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/workloads"
)

// sendToCoordinator sends a request about a group's offsets in a topic.
func (a *Actor) sendToCoordinator(group, topic string, req kmsg.Request) (kmsg.Response, error) {
	resp, err := a.sendOrMisroute(kafka.CoordinatorOf(group), req)
	if kafka.ErrorCode(resp) == kafka.CodeUnknownTopicID { // the topic may have been recreated
		a.client.Conns.InvalidateTopicID(topic)
	}
	return resp, err
}

// commitMetadata returns the metadata string of the commit with a token. Its first line is the token. Some tokens
// are followed by further text, which may take the string to the size limit or beyond it.
func (a *Actor) commitMetadata(token history.Value) string {
	text := workloads.FormatToken(token)
	return text + a.cfg.Boundary.MetadataSuffix(uint64(token), len(text))
}

// commit sends one OffsetCommit, without retries. Its metadata string carries the token that
// identifies the commit in the history.
func (a *Actor) commit(op workloads.Commit) workloads.Result {
	req := kafka.OffsetCommitRequest(op.Group, op.Partition, int64(op.Offset), a.commitMetadata(op.Token))
	resp, err := a.sendToCoordinator(op.Group, op.Partition.Topic, req)
	if err != nil {
		return unanswered(err)
	}
	r := resp.(*kmsg.OffsetCommitResponse)
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		a.client.Conns.Violate("OffsetCommit response does not match the requested partitions")
		return unknown("wrong partitions")
	}
	code := r.Topics[0].Partitions[0].ErrorCode
	size := len(a.commitMetadata(op.Token))
	if tooLarge := size > boundary.MaxMetadataBytes; tooLarge && code == 0 || !tooLarge && code == kafka.CodeMetadataTooLarge {
		a.client.Conns.Violate(fmt.Sprintf("OffsetCommit misapplies offset.metadata.max.bytes: code %d for %d bytes", code, size))
	}
	switch code {
	case 0:
		return workloads.Result{Outcome: history.OK}
	case kafka.CodeCoordinatorLoading, kafka.CodeUnknownTopic, kafka.CodeUnknownTopicID, kafka.CodeMetadataTooLarge:
		return failed(kafka.CodeName(code))
	default: // a former coordinator may have applied it
		return unknown(kafka.CodeName(code))
	}
}

func (a *Actor) fetchCommitted(op workloads.FetchCommitted) workloads.Result {
	resp, err := a.sendToCoordinator(op.Group, op.Partition.Topic, kafka.OffsetFetchRequest(op.Group, op.Partition))
	if err != nil {
		return failed(err.Error())
	}
	offset, metadata, code, ok := kafka.DecodeOffsetFetch(resp.(*kmsg.OffsetFetchResponse))
	switch {
	case !ok:
		a.client.Conns.Violate("OffsetFetch response does not match the requested partitions")
		return failed("wrong partitions")
	case code != 0:
		return failed(kafka.CodeName(code))
	case offset < 0:
		return workloads.Result{Outcome: history.OK, Committed: history.NoOffset}
	default:
		// Empty metadata parses as token 0, which belongs to no commit. The history's checker reports that case.
		firstLine, _, _ := strings.Cut(metadata, "\n")
		token, err := workloads.ParseToken(firstLine)
		if err != nil {
			a.client.Conns.Violate("OffsetFetch: " + err.Error())
		} else if want := a.commitMetadata(token); token != 0 && metadata != want {
			a.client.Conns.Violate(fmt.Sprintf("OffsetFetch returns other metadata than was committed: %.40q of %d bytes, want %d",
				metadata, len(metadata), len(want)))
		}
		return workloads.Result{Outcome: history.OK, Committed: history.Offset(offset), Token: token}
	}
}

// deleteCommitted makes a single attempt to delete an offset or a group.
func (a *Actor) deleteCommitted(op workloads.DeleteCommitted) workloads.Result {
	resp, err := a.sendToCoordinator(op.Group, op.Partition.Topic, kafka.DeleteCommittedRequest(op))
	if err != nil {
		return unanswered(err)
	}
	code := a.client.Conns.DeletionCode(resp)
	switch code {
	case 0:
		return workloads.Result{Outcome: history.OK}
	case kafka.CodeCoordinatorLoading, kafka.CodeGroupNotFound, kafka.CodeUnknownTopic:
		return failed(kafka.CodeName(code))
	default: // a former coordinator may have applied it
		return unknown(kafka.CodeName(code))
	}
}
