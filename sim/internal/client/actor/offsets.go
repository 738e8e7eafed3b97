package actor

import (
	"errors"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/workloads"
)

// noteGroupError invalidates the cached coordinator or topic id if the error calls for it.
func (a *Actor) noteGroupError(group, topic string, code int16) {
	switch code {
	case kafka.CodeNotCoordinator, kafka.CodeCoordinatorNotAvailable:
		a.cluster.ForgetCoordinator(group)
	case kafka.CodeUnknownTopicID: // the topic may have been recreated
		a.cluster.ForgetTopicID(topic)
	}
}

// askCoordinator sometimes sends the request to a random node, which must not act as the
// coordinator.
func (a *Actor) askCoordinator(group string, req kmsg.Request, answer kafka.Answer) {
	if n := a.cluster.Nodes(); n > 1 && a.rng.IntN(30) == 0 {
		a.cluster.AskNode(a.rng.IntN(n), req, answer)
		return
	}
	a.cluster.AskCoordinator(group, req, answer)
}

// commit sends one OffsetCommit, without retries. Its metadata string carries the token that
// identifies the commit in the history.
func (a *Actor) commit(op workloads.Commit) {
	part := kmsg.NewOffsetCommitRequestTopicPartition()
	part.Partition, part.Offset, part.Metadata = op.Partition.Index, int64(op.Offset), kmsg.StringPtr(workloads.FormatToken(op.Token))
	topic := kmsg.NewOffsetCommitRequestTopic()
	topic.Topic = op.Partition.Topic
	topic.Partitions = append(topic.Partitions, part)
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group, req.Generation = op.Group, -1
	req.Topics = append(req.Topics, topic)
	a.askCoordinator(op.Group, req, func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
		case errors.Is(err, kafka.ErrNotSent):
			a.failed(err.Error())
		case err != nil:
			a.finish(workloads.Result{Outcome: history.Unknown, Note: err.Error()})
		default:
			a.committed(op, resp.(*kmsg.OffsetCommitResponse))
		}
	})
}

func (a *Actor) committed(op workloads.Commit, r *kmsg.OffsetCommitResponse) {
	if len(r.Topics) != 1 || len(r.Topics[0].Partitions) != 1 {
		a.cluster.Violate("OffsetCommit response does not match the requested partitions")
		a.finish(workloads.Result{Outcome: history.Unknown, Note: "wrong partitions"})
		return
	}
	code := r.Topics[0].Partitions[0].ErrorCode
	a.noteGroupError(op.Group, op.Partition.Topic, code)
	switch code {
	case 0:
		a.finish(workloads.Result{Outcome: history.OK})
	case kafka.CodeCoordinatorLoading, kafka.CodeUnknownTopic, kafka.CodeUnknownTopicID:
		a.failed(kafka.CodeName(code))
	default: // a former coordinator may have applied it
		a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(code)})
	}
}

func (a *Actor) fetchCommitted(op workloads.FetchCommitted) {
	a.askCoordinator(op.Group, kafka.FetchOffset(op.Group, op.Partition), func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
		case err != nil:
			a.failed(err.Error())
		default:
			a.fetchedCommitted(op, resp.(*kmsg.OffsetFetchResponse))
		}
	})
}

func (a *Actor) fetchedCommitted(op workloads.FetchCommitted, r *kmsg.OffsetFetchResponse) {
	at, text, code, ok := kafka.CommittedIn(r)
	a.noteGroupError(op.Group, op.Partition.Topic, code)
	switch {
	case !ok:
		a.cluster.Violate("OffsetFetch response does not match the requested partitions")
		a.failed("wrong partitions")
	case code != 0:
		a.failed(kafka.CodeName(code))
	case at < 0:
		a.finish(workloads.Result{Outcome: history.OK, Committed: history.NoOffset})
	default:
		token, err := workloads.ParseToken(text)
		if err != nil {
			a.cluster.Violate("OffsetFetch: " + err.Error())
		}
		a.finish(workloads.Result{Outcome: history.OK, Committed: history.Offset(at), Token: token})
	}
}

// deleteCommitted makes a single attempt to delete an offset or a group.
func (a *Actor) deleteCommitted(op workloads.DeleteCommitted) {
	a.askCoordinator(op.Group, kafka.DeleteCommitted(op), func(resp kmsg.Response, err error) {
		switch {
		case a.op == nil: // abandoned
			return
		case errors.Is(err, kafka.ErrNotSent):
			a.failed(err.Error())
			return
		case err != nil:
			a.finish(workloads.Result{Outcome: history.Unknown, Note: err.Error()})
			return
		}
		code := a.cluster.DeletionCode(resp)
		a.noteGroupError(op.Group, op.Partition.Topic, code)
		switch code {
		case 0:
			a.finish(workloads.Result{Outcome: history.OK})
		case kafka.CodeCoordinatorLoading, kafka.CodeGroupNotFound, kafka.CodeUnknownTopic:
			a.failed(kafka.CodeName(code))
		default: // a former coordinator may have applied it
			a.finish(workloads.Result{Outcome: history.Unknown, Note: kafka.CodeName(code)})
		}
	})
}
