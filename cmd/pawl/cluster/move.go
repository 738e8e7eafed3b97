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

func moveCommand(a *cli.App) *cobra.Command {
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
			if (to != "") == cancel { // neither or both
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
	for _, field := range strings.Split(text, ",") {
		n, err := strconv.ParseInt(strings.TrimSpace(field), 10, 32)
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
	err := a.WithAdmin(ctx, commonTopic(moves), func(ctx context.Context, admin *kadm.Client) error {
		return submitReassignments(ctx, admin, moves)
	})
	if err != nil {
		return err
	}
	if !noWait {
		if err := awaitReassignments(ctx, a, moves); err != nil {
			return fmt.Errorf("%w; the reassignment continues: see pawl cluster moves", err)
		}
	}
	result := reassignResult{Moves: moves, Done: !noWait}
	return a.Print(result, func(w io.Writer) {
		cli.Row(w, "PARTITION", "FROM", "TO")
		for _, m := range moves {
			cli.Row(w, partitionName(m.Topic, m.Partition), formatIDs(m.From), formatIDs(m.To))
		}
	})
}

// commonTopic returns the topic of all the moves, for error messages, or "" if there are
// several.
func commonTopic(moves []reassignment) string {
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
	current, err := admin.ListTopics(ctx, topics...)
	if err == nil {
		err = current.Error()
	}
	if err != nil {
		return err
	}
	var req kadm.AlterPartitionAssignmentsReq
	for i := range moves {
		m := &moves[i]
		p, ok := current[m.Topic].Partitions[m.Partition]
		if !ok {
			return fmt.Errorf("%s: no such partition: the topic has %d", partitionName(m.Topic, m.Partition), len(current[m.Topic].Partitions))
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
			failed = errors.Join(failed, fmt.Errorf("%s: %w", partitionName(r.Topic, r.Partition), cli.WithMessage(r.Err, r.ErrMessage)))
		}
	}
	return failed
}

// blockedCheckInterval is the shortest pause between two searches for blocked moves.
const blockedCheckInterval = time.Second

// awaitReassignments polls the controller until none of the reassignments is in progress. Meanwhile it shows progress,
// and prints each cause that blocks a reassignment, such as a node that is down, once.
func awaitReassignments(ctx context.Context, a *cli.App, moves []reassignment) error {
	var set kadm.TopicsSet
	for _, m := range moves {
		set.Add(m.Topic, m.Partition)
	}
	// Erase the progress line at the end.
	defer a.Progress("")
	notices := newBlockedNotices(a)
	start := time.Now()
	nextCheck := start.Add(blockedCheckInterval)
	return a.Watch(ctx, commonTopic(moves), func(ctx context.Context, admin *kadm.Client) (bool, error) {
		ongoing, err := admin.ListPartitionReassignments(ctx, set)
		remaining := len(ongoing.Sorted())
		if err == nil && remaining > 0 && time.Now().After(nextCheck) {
			// The search only adds detail, so its failure does not end the wait.
			_ = a.WithClient(ctx, "", func(ctx context.Context, client *kgo.Client) error {
				printBlocked(ctx, client, ongoing, notices)
				return nil
			})
			// A search queries every broker, so it becomes rarer as the wait grows: the pause is a quarter
			// of the time waited so far, within 1 to 10 times blockedCheckInterval.
			pause := max(blockedCheckInterval, min(time.Since(start)/4, 10*blockedCheckInterval))
			nextCheck = time.Now().Add(pause)
		}
		a.Progress(fmt.Sprintf("%d of %d partitions reassigned", len(moves)-remaining, len(moves)))
		return remaining == 0, err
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
			return fmt.Errorf("%s: nothing to cancel: %w", partitionName(topic, partition), r.Err)
		}
		if r.Err != nil {
			return cli.WithMessage(r.Err, r.ErrMessage)
		}
		return a.Print(struct {
			Topic     string `json:"topic"`
			Partition int32  `json:"partition"`
			Done      string `json:"done"`
		}{topic, partition, "cancelled"}, func(w io.Writer) {
			fmt.Fprintf(w, "cancelled the reassignment of %s\n", partitionName(topic, partition))
		})
	})
}

// moveRow is one move in cluster moves.
type moveRow struct {
	Topic     string  `json:"topic"`
	Partition int32   `json:"partition"`
	Replicas  []int32 `json:"replicas"`
	Adding    []int32 `json:"adding"`
	Removing  []int32 `json:"removing"`
	Blocked   string  `json:"blocked,omitempty"` // why it cannot finish at present
}

func movesCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "moves", Short: "List partition reassignments in progress", Args: cli.Positional(), Example: "  pawl cluster moves",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				s, err := fetchState(ctx, client)
				if err != nil {
					return err
				}
				rows := []moveRow{}
				// causes has one entry for each reassignment, in the order of s.reassignments.Sorted.
				causes := s.blockedCauses(ctx, client)
				for i, m := range s.reassignments.Sorted() {
					rows = append(rows, moveRow{m.Topic, m.Partition, m.Replicas, m.AddingReplicas, m.RemovingReplicas, causes[i]})
				}
				return a.Print(rows, func(w io.Writer) {
					cli.Row(w, "PARTITION", "REPLICAS", "ADDING", "REMOVING", "BLOCKED")
					for _, row := range rows {
						cli.Row(w, partitionName(row.Topic, row.Partition), formatIDs(row.Replicas), orDash(formatIDs(row.Adding)), orDash(formatIDs(row.Removing)), orDash(row.Blocked))
					}
				})
			})
		},
	}
}
