package rebalance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
)

const (
	minPollInterval, maxPollInterval = 100 * time.Millisecond, time.Second
	// outageLimit is how long polls may fail, as they do during a controller failover.
	outageLimit = time.Minute
	// staleLimit is how far a broker's metadata may lag behind the controller's.
	staleLimit = 5 * time.Second
)

// awaitMoves shows progress until the controller's plan has no moves left, and then verifies that the given moves
// took effect, and that the topic which the command names, if any, still exists. poll fetches the unfinished moves.
// Its errors are tolerated for outageLimit.
func awaitMoves(ctx context.Context, a *cli.App, topic string, moves []wire.BalanceMove, poll func() (wire.BalancePlan, error)) error {
	defer a.Progress("")
	lastResponse := time.Now()
	notices := BlockedNotices{App: a}
	for pause := minPollInterval; ; pause = min(pause*5/4, maxPollInterval) {
		_ = franz.Sleep(ctx, pause)
		status, err := poll()
		switch {
		case err == nil && len(status.Moves) == 0:
			return verifyMoves(ctx, a, topic, moves)
		case err == nil:
			lastResponse = time.Now()
			for _, m := range status.Moves {
				notices.Print(m)
			}
			a.Progress(progressText(len(moves), status.Moves))
		case errors.Is(err, ErrUnsupported):
			return err
		case ctx.Err() != nil || time.Since(lastResponse) > outageLimit:
			if moves[0].Manual {
				return fmt.Errorf("%w; the reassignment continues: see pawl cluster moves", err)
			}
			return fmt.Errorf("%w; the moves continue: see pawl cluster rebalance --status", err)
		}
	}
}

// AwaitManual shows progress until the manual reassignments have ended, and then verifies that they took effect.
func AwaitManual(ctx context.Context, a *cli.App, topic string, moves []wire.BalanceMove) error {
	return awaitMoves(ctx, a, topic, moves, func() (wire.BalancePlan, error) {
		all, err := Unfinished(ctx, a)
		return wire.BalancePlan{Moves: slices.DeleteFunc(all, func(other wire.BalanceMove) bool {
			return !slices.ContainsFunc(moves, func(m wire.BalanceMove) bool { return m.Topic == other.Topic && m.Partition == other.Partition })
		})}, err
	})
}

func progressText(total int, remaining []wire.BalanceMove) string {
	text := fmt.Sprintf("%d of %d partitions left, %s to copy", len(remaining), max(total, len(remaining)), FormatMiB(bytesLeft(remaining)))
	if i := slices.IndexFunc(remaining, func(m wire.BalanceMove) bool { return m.Blocked != "" }); i >= 0 {
		text += fmt.Sprintf("; %s is blocked: %s", partitionName(remaining[i]), remaining[i].Blocked)
	} else if i := slices.IndexFunc(remaining, func(m wire.BalanceMove) bool { return m.Limit != "" }); i >= 0 {
		text += limitText(remaining[i])
	}
	return text
}

// verifyMoves fails if a move has left the plan without taking effect, so that a cancelled drain does not pass
// for a finished one. Because a broker's metadata may be stale, it retries for staleLimit first.
func verifyMoves(ctx context.Context, a *cli.App, topic string, moves []wire.BalanceMove) error {
	start := time.Now()
	return a.Watch(ctx, "", func(ctx context.Context, admin *kadm.Client) (bool, error) {
		topics, err := admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return false, err
		}
		if topic != "" && !topics.Has(topic) {
			if time.Since(start) > staleLimit {
				return false, fmt.Errorf("topic %s was deleted meanwhile; if it is in the trash, its unfinished moves continue there", topic)
			}
			return false, nil
		}
		// Find a move that has not taken effect: the partition has the wrong number of replicas, or still
		// has one that the move was to remove. The new replicas of a planned move are not compared, because a later
		// plan may have chosen other nodes. A partition that was deleted passes.
		i := slices.IndexFunc(moves, func(m wire.BalanceMove) bool {
			p, exists := topics[m.Topic].Partitions[m.Partition]
			shouldHaveLeft := func(n int32) bool { return (m.Manual || slices.Contains(m.From, n)) && !slices.Contains(m.To, n) }
			return exists && (len(p.Replicas) != len(m.To) || slices.ContainsFunc(p.Replicas, shouldHaveLeft))
		})
		if i >= 0 && time.Since(start) > staleLimit {
			return false, fmt.Errorf("the move of %s to %s was cancelled or replaced: run the command again", partitionName(moves[i]), formatIDs(moves[i].To))
		}
		return i < 0, nil
	})
}
