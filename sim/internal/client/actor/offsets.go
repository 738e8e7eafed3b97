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

// invalidateCachesOn invalidates the cached coordinator or topic id if the error calls for it.
func (a *Actor) invalidateCachesOn(group, topic string, code int16) {
	switch code {
	case kafka.CodeNotCoordinator, kafka.CodeCoordinatorNotAvailable:
		a.cluster.InvalidateCoordinator(group)
	case kafka.CodeUnknownTopicID: // the topic may have been recreated
		a.cluster.InvalidateTopicID(topic)
	}
}

// sendToCoordinatorOrRandomNode sometimes sends the request to a random node, which must not act as the
// coordinator.
func (a *Actor) sendToCoordinatorOrRandomNode(group string, req kmsg.Request, callback kafka.Callback) {
	if n := a.cluster.Nodes(); n > 1 && a.rng.IntN(misrouteOneIn) == 0 {
		a.cluster.SendToNode(a.rng.IntN(n), req, callback)
		return
	}
	a.cluster.SendToCoordinator(group, req, callback)
}

// commit sends one OffsetCommit, without retries. Its metadata string carries the token that
// identifies the commit in the history.
func (a *Actor) commit(op workloads.Commit) {
	req := kafka.OffsetCommitRequest(op.Group, op.Partition, int64(op.Offset), a.commitMetadata(op.Token))
	a.sendToCoordinatorOrRandomNode(op.Group, req, a.onWriteResponse(func(resp kmsg.Response) {
		a.handleOffsetCommit(op, resp.(*kmsg.OffsetCommitResponse))
	}))
}

// commitMetadata returns the metadata string of the commit with a token. Its first line is the token. Some tokens
// are followed by further text, which may take the string to the size limit or beyond it.
func (a *Actor) commitMetadata(token history.Value) string {
	text := workloads.FormatToken(token)
	return text + a.cfg.Boundary.MetadataSuffix(uint64(token), len(text))
}

func (a *Actor) handleOffsetCommit(op workloads.Commit, r *kmsg.OffsetCommitResponse) {
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		a.cluster.Violate("OffsetCommit response does not match the requested partitions")
		a.finish(workloads.Result{Outcome: history.Unknown, Note: "wrong partitions"})
		return
	}
	code := r.Topics[0].Partitions[0].ErrorCode
	a.invalidateCachesOn(op.Group, op.Partition.Topic, code)
	size := len(a.commitMetadata(op.Token))
	if tooLarge := size > boundary.MaxMetadataBytes; tooLarge && code == 0 || !tooLarge && code == kafka.CodeMetadataTooLarge {
		a.cluster.Violate(fmt.Sprintf("OffsetCommit misapplies offset.metadata.max.bytes: code %d for %d bytes", code, size))
	}
	switch code {
	case 0:
		a.finish(workloads.Result{Outcome: history.OK})
	case kafka.CodeCoordinatorLoading, kafka.CodeUnknownTopic, kafka.CodeUnknownTopicID, kafka.CodeMetadataTooLarge:
		a.fail(kafka.CodeName(code))
	default: // a former coordinator may have applied it
		a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(code)})
	}
}

func (a *Actor) fetchCommitted(op workloads.FetchCommitted) {
	a.sendToCoordinatorOrRandomNode(op.Group, kafka.OffsetFetchRequest(op.Group, op.Partition), func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
		case err != nil:
			a.fail(err.Error())
		default:
			a.handleOffsetFetch(op, resp.(*kmsg.OffsetFetchResponse))
		}
	})
}

func (a *Actor) handleOffsetFetch(op workloads.FetchCommitted, r *kmsg.OffsetFetchResponse) {
	offset, metadata, code, ok := kafka.DecodeOffsetFetch(r)
	a.invalidateCachesOn(op.Group, op.Partition.Topic, code)
	switch {
	case !ok:
		a.cluster.Violate("OffsetFetch response does not match the requested partitions")
		a.fail("wrong partitions")
	case code != 0:
		a.fail(kafka.CodeName(code))
	case offset < 0:
		a.finish(workloads.Result{Outcome: history.OK, Committed: history.NoOffset})
	default:
		// Empty metadata parses as token 0, which belongs to no commit. The history's checker reports that case.
		firstLine, _, _ := strings.Cut(metadata, "\n")
		token, err := workloads.ParseToken(firstLine)
		if err != nil {
			a.cluster.Violate("OffsetFetch: " + err.Error())
		} else if want := a.commitMetadata(token); token != 0 && metadata != want {
			a.cluster.Violate(fmt.Sprintf("OffsetFetch returns other metadata than was committed: %.40q of %d bytes, want %d",
				metadata, len(metadata), len(want)))
		}
		a.finish(workloads.Result{Outcome: history.OK, Committed: history.Offset(offset), Token: token})
	}
}

// deleteCommitted makes a single attempt to delete an offset or a group.
func (a *Actor) deleteCommitted(op workloads.DeleteCommitted) {
	a.sendToCoordinatorOrRandomNode(op.Group, kafka.DeleteCommittedRequest(op), a.onWriteResponse(func(resp kmsg.Response) {
		code := a.cluster.DeletionCode(resp)
		a.invalidateCachesOn(op.Group, op.Partition.Topic, code)
		switch code {
		case 0:
			a.finish(workloads.Result{Outcome: history.OK})
		case kafka.CodeCoordinatorLoading, kafka.CodeGroupNotFound, kafka.CodeUnknownTopic:
			a.fail(kafka.CodeName(code))
		default: // a former coordinator may have applied it
			a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(code)})
		}
	}))
}
