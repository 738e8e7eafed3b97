package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
)

// This file implements `pawl cluster move` and `pawl cluster moves`.

// reassignment is the change of one partition's replicas.
type reassignment struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	From      []int32 `json:"from"`
	To        []int32 `json:"to"`
}

// reassignResult is the output of a command that reassigns partitions.
type reassignResult struct {
	Moves []reassignment `json:"moves"`
	Done  bool           `json:"done"` // false if the reassignments continue in the background
}

func move(a *cli.App) *cobra.Command {
	var to string
	var cancel, noWait bool
	cmd := &cobra.Command{
		Use: "move TOPIC PARTITION --to NODES", Aliases: []string{"reassign"}, Short: "Reassign the replicas of a partition",
		Long: `Reassign a partition to the given nodes; the first is the preferred leader. New replicas catch up before old ones are
removed, so the partition stays available. The command waits for completion, and says if a node that is down or full
blocks it. If it is interrupted, the reassignment continues; see pawl cluster moves.`,
		Args: cli.Positional("TOPIC", "PARTITION"),
		Example: `  pawl cluster move orders 0 --to 2,3,1
  pawl cluster move orders 0 --cancel`,
		RunE: func(cmd *cobra.Command, args []string) error {
			partition, err := strconv.ParseInt(args[1], 10, 32)
			if err != nil || partition < 0 {
				return cli.Usage("PARTITION %s: want a number", args[1])
			}
			// Exactly one of --to and --cancel must be given.
			if (to == "") != cancel {
				return cli.Usage("want either --to or --cancel")
			}
			if cancel {
				return cancelMove(cmd.Context(), a, args[0], int32(partition))
			}
			nodes, err := parseNodeIDs(to)
			if err != nil {
				return err
			}
			m := reassignment{Topic: args[0], Partition: int32(partition), To: nodes}
			return runReassignments(cmd.Context(), a, []reassignment{m}, noWait)
		},
	}
	cmd.Flags().StringVar(&to, "to", "", "target node ids, such as 1,2,3")
	cmd.Flags().BoolVar(&cancel, "cancel", false, "cancel the reassignment and keep the original replicas")
	cmd.Flags().BoolVar(&noWait, "no-wait", false, "do not wait for the reassignment to complete")
	return cmd
}

// parseNodeIDs parses a comma-separated list of node ids.
func parseNodeIDs(text string) (ids []int32, err error) {
	for _, one := range strings.Split(text, ",") {
		n, err := strconv.ParseInt(strings.TrimSpace(one), 10, 32)
		if err != nil || n < 0 {
			return nil, cli.Usage("--to %s: want node ids, such as 1,2,3", text)
		}
		if slices.Contains(ids, int32(n)) {
			return nil, cli.Usage("--to %s: node %d is listed twice", text, n)
		}
		ids = append(ids, int32(n))
	}
	return ids, nil
}

// runReassignments starts reassignments, waits for them unless noWait is set, and prints them.
func runReassignments(ctx context.Context, a *cli.App, moves []reassignment, noWait bool) error {
	if err := a.WithAdmin(ctx, topicOf(moves), func(ctx context.Context, admin *kadm.Client) error { return submitReassignments(ctx, admin, moves) }); err != nil {
		return err
	}
	if !noWait {
		if err := await(ctx, a, moves); err != nil {
			return fmt.Errorf("%w; the reassignment continues: see pawl cluster moves", err)
		}
	}
	result := reassignResult{moves, !noWait}
	return a.Print(result, func(w io.Writer) {
		cli.Row(w, "PARTITION", "FROM", "TO")
		for _, m := range moves {
			cli.Row(w, name(m.Topic, m.Partition), list(m.From), list(m.To))
		}
	})
}

// topicOf returns the topic of all the moves, for error messages, or "" if there are
// several.
func topicOf(moves []reassignment) string {
	if len(moves) > 0 && !slices.ContainsFunc(moves, func(m reassignment) bool { return m.Topic != moves[0].Topic }) {
		return moves[0].Topic
	}
	return ""
}

// submitReassignments submits the reassignments to the controller, and fills in their current replicas.
func submitReassignments(ctx context.Context, admin *kadm.Client, moves []reassignment) error {
	var topics []string
	for _, m := range moves {
		if !slices.Contains(topics, m.Topic) {
			topics = append(topics, m.Topic)
		}
	}
	now, err := admin.ListTopics(ctx, topics...)
	if err == nil {
		err = now.Error()
	}
	if err != nil {
		return err
	}
	var req kadm.AlterPartitionAssignmentsReq
	for i := range moves {
		m := &moves[i]
		p, ok := now[m.Topic].Partitions[m.Partition]
		if !ok {
			return fmt.Errorf("%s: no such partition: the topic has %d", name(m.Topic, m.Partition), len(now[m.Topic].Partitions))
		}
		m.From = p.Replicas
		req.Assign(m.Topic, m.Partition, m.To)
	}
	responses, err := admin.AlterPartitionAssignments(ctx, req)
	if err != nil {
		return err
	}
	var failed error
	for _, r := range responses.Sorted() {
		if r.Err != nil {
			failed = errors.Join(failed, fmt.Errorf("%s: %w", name(r.Topic, r.Partition), cli.Because(r.Err, r.ErrMessage)))
		}
	}
	return failed
}

// blockedCheckEvery is the shortest pause between two searches for blocked moves.
const blockedCheckEvery = time.Second

// await polls the controller until none of the reassignments is in progress. Meanwhile it shows progress,
// and prints each cause that blocks a reassignment, such as a node that is down, once.
func await(ctx context.Context, a *cli.App, moves []reassignment) error {
	var set kadm.TopicsSet
	for _, m := range moves {
		set.Add(m.Topic, m.Partition)
	}
	// Erase the progress line at the end.
	defer a.Progress("")
	notices, begun := newBlockedNotices(a), time.Now()
	checkAt := begun.Add(blockedCheckEvery)
	return a.Watch(ctx, topicOf(moves), func(ctx context.Context, admin *kadm.Client) (bool, error) {
		ongoing, err := admin.ListPartitionReassignments(ctx, set)
		left := len(ongoing.Sorted())
		if err == nil && left > 0 && time.Now().After(checkAt) {
			// The search only adds detail, so its failure does not end the wait.
			_ = a.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
				printBlocked(ctx, client, ongoing, notices)
				return nil
			})
			// A search queries every broker, so it becomes rarer as the wait grows: the pause is a quarter
			// of the time waited so far, within 1 to 10 times blockedCheckEvery.
			checkAt = time.Now().Add(max(blockedCheckEvery, min(time.Since(begun)/4, 10*blockedCheckEvery)))
		}
		a.Progress(fmt.Sprintf("%d of %d partitions reassigned", len(moves)-left, len(moves)))
		return left == 0, err
	})
}

func cancelMove(ctx context.Context, a *cli.App, topic string, partition int32) error {
	return a.WithAdmin(ctx, topic, func(ctx context.Context, admin *kadm.Client) error {
		var req kadm.AlterPartitionAssignmentsReq
		req.CancelAssign(topic, partition)
		responses, err := admin.AlterPartitionAssignments(ctx, req)
		if err != nil {
			return err
		}
		r := responses[topic][partition]
		if errors.Is(r.Err, kerr.NoReassignmentInProgress) {
			return fmt.Errorf("%s: nothing to cancel: %w", name(topic, partition), r.Err)
		}
		if r.Err != nil {
			return cli.Because(r.Err, r.ErrMessage)
		}
		return a.Print(struct {
			Topic     string `json:"topic"`
			Partition int32  `json:"partition"`
			Done      string `json:"done"`
		}{topic, partition, "cancelled"}, func(w io.Writer) { fmt.Fprintf(w, "cancelled the reassignment of %s\n", name(topic, partition)) })
	})
}

// movesLine is one move in cluster moves.
type movesLine struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
	Blocked   string  `json:"blocked,omitempty"` // why it cannot finish at present
}

func moves(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "moves", Short: "List partition reassignments in progress", Args: cli.Positional(), Example: "  pawl cluster moves",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				s, err := fetchState(ctx, client)
				if err != nil {
					return err
				}
				lines := []movesLine{}
				// blockers has one entry for each reassignment, in the order of s.moving.Sorted.
				blockers := s.blockers(ctx, client)
				for i, m := range s.moving.Sorted() {
					lines = append(lines, movesLine{m.Topic, m.Partition, m.Replicas, m.AddingReplicas, m.RemovingReplicas, blockers[i]})
				}
				return a.Print(lines, func(w io.Writer) {
					cli.Row(w, "PARTITION", "REPLICAS", "ADDING", "REMOVING", "BLOCKED")
					for _, l := range lines {
						cli.Row(w, name(l.Topic, l.Partition), list(l.Replicas), orDash(list(l.Adding)), orDash(list(l.Removing)), orDash(l.Blocked))
					}
				})
			})
		},
	}
}
