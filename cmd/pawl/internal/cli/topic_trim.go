package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/probe"
)

func (tc topicCommands) topicTrim() *cobra.Command {
	var partition int32
	var before string
	var all, dryRun bool
	cmd := &cobra.Command{
		Use: "trim NAME --partition P|--all-partitions --before POSITION", Aliases: []string{"trim-prefix"},
		Short: "Delete the records before an offset or a time", Args: Positional("NAME"),
		Example: `  pawl topic trim orders --partition 0 --before 1000
  pawl topic trim orders --all-partitions --before 7d --dry-run`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if all && cmd.Flags().Changed("partition") {
				return Usage("--all-partitions excludes --partition")
			}
			if partition < 0 && !all {
				return Usage("--partition and --before are required and must not be negative; " +
					"for the whole topic, replace --partition with --all-partitions")
			}
			if before == "" {
				return Usage("--before is required")
			}
			target, err := parseTrimPosition(before, time.Now())
			if err != nil {
				return err
			}
			if _, isOffset := target.absolute(); isOffset && all { // more likely an age without its unit
				return Usage("--before %s is an offset, which needs --partition: give an age such as 7d, a time or end", before)
			}
			return tc.conn.WithClient(cmd.Context(), args[0], func(ctx context.Context, client *kgo.Client) error {
				offsets, err := resolveTrim(ctx, client, args[0], partition, target)
				if err == nil {
					err = tc.trim(ctx, tc.conn.Admin(client), args[0], offsets, dryRun)
				}
				return markDeletion(err)
			})
		},
	}
	cmd.Flags().Int32Var(&partition, "partition", -1, "the partition")
	cmd.Flags().BoolVar(&all, "all-partitions", false, "trim every partition")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "print the effects and change nothing")
	cmd.Flags().StringVar(&before, "before", "", "the first offset to keep, a time, an age (7d), or end to keep nothing")
	return cmd
}

func parseTrimPosition(text string, now time.Time) (position, error) {
	if offset, err := strconv.ParseInt(text, 0, 64); err == nil { // as an integer flag reads 1_000 or 0x10
		text = strconv.FormatInt(offset, 10)
	}
	if _, err := strconv.ParseFloat(strings.TrimSuffix(text, "m"), 64); err == nil && strings.HasSuffix(text, "m") {
		return position{}, Usage("--before %s could mean minutes or months: use the unit min or d", text)
	}
	target, err := parsePosition("--before", text, now)
	if err == nil && target.timestampMillis > now.UnixMilli() {
		err = Usage("--before %s is in the future: to delete every record, give --before end", text)
	}
	return target, err
}

// resolveTrim returns the first offset to keep in a partition, or in all if it is negative.
func resolveTrim(
	ctx context.Context, client *kgo.Client, topic string, partition int32, target position,
) (map[int32]int64, error) {
	var requested []int32
	if partition >= 0 {
		if offset, ok := target.absolute(); ok {
			return map[int32]int64{partition: offset}, nil // the leader checks the range
		}
		requested = []int32{partition}
	}
	set, err := selectPartitions(ctx, client, topic, requested)
	if err != nil {
		return nil, err
	}
	return set.resolve(ctx, target)
}

var errLacksPartition = errors.New("the response lacks the partition")

// deleteRecords deletes the records before each partition's offset. It returns the log start offsets of the
// partitions that have succeeded, and the first error of the others.
func deleteRecords(
	ctx context.Context, admin *kadm.Client, topic string, before map[int32]int64,
) (map[int32]int64, error) {
	offsets, starts := kadm.Offsets{}, map[int32]int64{}
	for p, offset := range before {
		offsets.AddOffset(topic, p, offset, -1) // -1: no leader epoch
	}
	var responses kadm.DeleteRecordsResponses
	err := retryFailover(ctx, func() (err error) {
		responses, err = admin.DeleteRecords(ctx, offsets)
		for p, r := range responses[topic] {
			if r.Err == nil {
				starts[p] = r.LowWatermark
				offsets.Delete(topic, p)
			} else if isFailover(r.Err) { // a change of leader appears as the partition's error
				err = cmp.Or(err, r.Err)
			}
		}
		return err
	})
	if len(starts) == len(before) {
		return starts, nil
	}
	p := offsets.Sorted()[0].Partition
	r, ok := responses.Lookup(topic, p)
	switch {
	case err != nil:
		return starts, ExplainPartitionError(ctx, admin, topic, p, err)
	case !ok:
		return starts, errLacksPartition
	case errors.Is(r.Err, kerr.PolicyViolation): // the response has no message
		return starts, WithMessage(r.Err, "only a topic with delete in its cleanup.policy can be trimmed, "+
			"and neither a mirror nor an unfinished restore")
	}
	return starts, fmt.Errorf("partition %d before offset %d: %w", p, before[p], r.Err)
}

type trimResult struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Start     int64  `json:"start"`
	*probe.Freed
	approval.Outcome
}

// trim prints a result for each partition that it has trimmed, even if others fail.
func (tc topicCommands) trim(ctx context.Context, admin *kadm.Client, topic string, before map[int32]int64, dryRun bool) error {
	run := deleteRecords
	var sizes probe.ReplicaSizes // for the disk space that the trim of one partition frees
	if dryRun {
		run = previewTrim
	} else if len(before) == 1 {
		sizes = probe.MeasureReplicas(ctx, admin, topic, slices.Collect(maps.Keys(before))[0])
	}
	starts, err := run(ctx, admin, topic, before)
	var effects []impact.Effect
	var results []trimResult
	for _, p := range slices.Sorted(maps.Keys(starts)) {
		own := impact.Trim(topic, p, before[p])
		if dryRun && before[p] <= starts[p] {
			own = nil
		}
		effects = append(effects, own...)
		outcome := approval.Outcome{DryRun: dryRun, Effects: append([]string{}, impact.Sentences(own)...)}
		results = append(results, trimResult{topic, p, starts[p], sizes.Freed(ctx, admin), outcome})
	}
	tc.console.printEffects(effects)
	for _, r := range results {
		text := fmt.Sprintf("begins at offset %d", r.Start)
		if dryRun && before[r.Partition] <= r.Start {
			text = fmt.Sprintf("has nothing to trim, and would still begin at offset %d", r.Start)
		} else if dryRun {
			r.Start = before[r.Partition]
			text = fmt.Sprintf("would begin at offset %d instead of %d", r.Start, starts[r.Partition])
		} else if r.Freed != nil {
			text += "\n" + r.Freed.String()
		}
		write := func(w io.Writer) { fmt.Fprintln(w, "topic", topic, "partition", r.Partition, text) }
		err = cmp.Or(err, tc.console.Print(r, write))
	}
	return err
}
