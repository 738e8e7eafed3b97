package transaction

import (
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/internal/component"
	"github.com/pawlbroker/pawl/broker/wire"
)

// maxPatternBytes bounds the work of compiling a pattern on the event loop.
const maxPatternBytes = 4 << 10

type listResponse = kmsg.ListTransactionsResponse

func init() {
	// listTransactions answers an ordinary request from all of this node's shards. A backup names one shard in a tagged
	// field, and its request goes to pauseCommits in pause.go.
	register((*shard).pauseCommits, coordination.Routing[*kmsg.ListTransactionsRequest, *listResponse]{
		All: listTransactions,
		Merge: func(whole, part *listResponse) {
			whole.TransactionStates = append(whole.TransactionStates, part.TransactionStates...)
		},
		Index: func(r *kmsg.ListTransactionsRequest) (int32, bool) { return backupwire.ShardOf(&r.UnknownTags) },
	})
}

// listTransactions lists the ids that pass every given filter: state, producer id,
// duration (KIP-994) and id pattern (KIP-1152).
func listTransactions(req *kmsg.ListTransactionsRequest, at eventTime) (*listResponse, coordination.Lister[*listResponse]) {
	resp := &listResponse{Version: req.Version}
	matchesID, err := idMatcher(req.TransactionalIDPattern)
	resp.ErrorCode = wire.Code(err)
	if err != nil {
		return resp, nil
	}

	states := map[kmsg.TransactionState]bool{}
	for _, name := range slices.Compact(slices.Sorted(slices.Values(req.StateFilters))) {
		if status, err := kmsg.ParseTransactionState(name); err == nil && status.String() == name {
			states[status] = true
		} else {
			resp.UnknownStateFilters = append(resp.UnknownStateFilters, name)
		}
	}
	producers := slices.Sorted(slices.Values(req.ProducerIDFilters))
	// matches applies the producer id, state and duration filters. An empty list or a negative duration
	// means no filter, and the duration filter exists from version 1 on.
	matches := func(e *entry) bool {
		_, listed := slices.BinarySearch(producers, int64(e.current.ID))
		producerMatches := listed || len(producers) == 0
		stateMatches := states[e.status] || len(req.StateFilters) == 0
		hasDurationFilter := req.Version >= 1 && req.DurationFilterMillis >= 0
		durationMatches := !hasDurationFilter || int64(at.Time()-e.startedAt) > req.DurationFilterMillis
		return producerMatches && stateMatches && durationMatches
	}

	return resp, func(listed coordination.Shard, sweep *component.Sweep, budget *component.Budget, part *listResponse) bool {
		s := listed.(*shard)
		return sweep.Advance(&s.ids, budget, func(id string) bool {
			if e := s.entries[id]; matches(e) && matchesID(id) {
				part.TransactionStates = append(part.TransactionStates, kmsg.ListTransactionsResponseTransactionState{
					TransactionalID: id, ProducerID: int64(e.current.ID), TransactionState: e.status.String(),
				})
			}
			return true
		})
	}
}

// idMatcher returns a function that reports whether a whole id matches an RE2 pattern.
func idMatcher(pattern *string) (func(string) bool, error) {
	if pattern == nil || *pattern == "" {
		return func(string) bool { return true }, nil
	}
	if len(*pattern) > maxPatternBytes {
		return nil, wire.ErrInvalidRegex
	}
	re, err := regexp.Compile(*pattern)
	if err != nil {
		return nil, wire.ErrInvalidRegex
	}
	// With leftmost-longest matching, FindString returns the whole id whenever the pattern can match all of
	// it.
	re.Longest()
	return func(id string) bool { return re.FindString(id) == id }, nil
}
