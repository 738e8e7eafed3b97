package transaction

// A backup copies each partition up to an offset. Those offsets, called its cut, must not split a committed transaction,
// so the backup pauses commits while it reads them. It also fetches each shard's backupwire.Commits before and after: if
// they are equal, no commit was decided in between. Only that comparison makes the cut consistent, so a pause need not
// survive a failover.

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/internal/assert"
)

var errCommitsPaused = fmt.Errorf("%w: commits are paused for a backup", wire.ErrConcurrentTransactions)

// pauseCommits serves a ListTransactions request that names this shard. It pauses commits for the time in a tagged field,
// and returns the shard's Commits instead of a list.
func (s *shard) pauseCommits(_ *wire.Request, req *kmsg.ListTransactionsRequest, at eventTime, _ *effects) (*kmsg.ListTransactionsResponse, error) {
	millis, _ := backupwire.PauseOf(&req.UnknownTags) // -1 if it is missing
	if millis < 0 || millis > backupwire.MaxPauseMillis {
		return nil, metadata.ErrInvalidRequest
	}
	s.pausedUntil = at.Now.Add(time.Duration(millis) * time.Millisecond)
	commits := backupwire.Commits{CoordinatorEpoch: int32(s.epoch), Position: int64(s.commitPosition)}
	for id := range s.completions { //pawl:unordered a count
		if s.entries[id].status == prepareCommit {
			commits.Unfinished++
		}
	}
	resp := &kmsg.ListTransactionsResponse{Version: req.Version}
	commits.Set(&resp.UnknownTags)
	return resp, nil
}

// checkNotPaused returns a retriable error while commits are paused.
func (s *shard) checkNotPaused(at eventTime) error {
	if at.Now < s.pausedUntil {
		assert.Reached("transaction: commit rejected during a backup's cut")
		return errCommitsPaused
	}
	return nil
}
