package linkcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
)

// statusResult is the JSON of one link.
type statusResult struct {
	link.Status
	Lag int64 `json:"lag"`
}

func listCommand(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use: "list", Short: "List the links, with their lag", Args: cli.Positional(), Example: "  pawl link list",
		RunE: connected(a, func(in invocation) error {
			links, err := in.describe()
			if err != nil {
				return err
			}
			results := []statusResult{}
			for _, s := range links {
				results = append(results, statusResult{s, s.Lag()})
			}
			return in.Print(results, func(w io.Writer) {
				cli.Row(w, "LINK", "STATE", "SOURCE", "TOPICS", "LAG", "PROBLEMS")
				for _, s := range links {
					cli.Row(w, s.Name, s.State, strings.Join(s.Spec.Bootstrap, ","), len(s.Topics), formatOffset(s.Lag()), len(problems(s)))
				}
			})
		}),
	}
}

func statusCommand(a *cli.App) *cobra.Command {
	var byPartition bool
	cmd := &cobra.Command{
		Use: "status NAME", Short: "Show each mirror's state and lag, and what the link cannot copy", Args: cli.Positional("NAME"),
		Long: `Show each mirror's state and lag, and what the link cannot copy. LAG counts the offsets that remain to be copied, including
those behind an open transaction. BEHIND is the time since the mirror last had everything. In JSON, -1 means unknown.`,
		Example: "  pawl link status old --partitions",
		RunE: connected(a, func(in invocation) error {
			links, err := in.describe()
			if err != nil {
				return err
			}
			s := links[0]
			return in.Print(statusResult{s, s.Lag()}, func(w io.Writer) {
				fmt.Fprintf(w, "link %s from %s: %s, lag %s\n", s.Name, strings.Join(s.Spec.Bootstrap, ","), s.State, formatOffset(s.Lag()))
				if byPartition {
					printPartitions(w, s)
				} else {
					printTopics(w, s)
				}
				printNotes(w, problems(s))
				printNotes(w, slices.DeleteFunc(s.Notes, func(n link.Note) bool { return n.Blocking }))
			})
		}),
	}
	cmd.Flags().BoolVar(&byPartition, "partitions", false, "show the offsets of each partition")
	return cmd
}

func printTopics(w io.Writer, s link.Status) {
	cli.Row(w, "TOPIC", "STATE", "LAG", "BEHIND")
	for _, t := range s.Topics {
		if len(t.Partitions) == 0 {
			cli.Row(w, t.Name, t.State, "-", "-")
			continue
		}
		worst := slices.MaxFunc(t.Partitions, func(a, b link.PartitionStatus) int { return cmp.Compare(a.BehindMillis, b.BehindMillis) })
		cli.Row(w, t.Name, t.State, formatOffset(t.Lag()), formatBehind(worst.BehindMillis, t.Lag()))
	}
}

func printPartitions(w io.Writer, s link.Status) {
	cli.Row(w, "TOPIC", "PARTITION", "LEADER", "END", "SOURCE-END", "LAG", "BEHIND")
	for _, t := range s.Topics {
		for _, p := range t.Partitions {
			cli.Row(w, t.Name, p.Partition, p.Leader, formatOffset(p.End), formatOffset(p.SourceEnd), formatOffset(p.Lag), formatBehind(p.BehindMillis, p.Lag))
		}
	}
}

func formatOffset(n int64) string {
	if n == link.Unknown {
		return "unknown"
	}
	return fmt.Sprint(n)
}

func formatBehind(millis, lag int64) string {
	if millis == 0 && lag == link.Unknown {
		return "unknown"
	}
	return (time.Duration(millis) * time.Millisecond).Round(100 * time.Millisecond).String()
}

const mirrorAdvice = "keep the mirror as it is with pawl link failover --topic; deleting it here discards its records, and copies what the source has now"

// problems returns what needs an operator's attention.
func problems(s link.Status) (found []link.Note) {
	add := func(subject, text string) {
		if text != "" {
			found = append(found, link.Note{Subject: subject, Text: text, Blocking: true})
		}
	}
	add("link "+s.Name, s.Error)
	for _, t := range s.Topics {
		if t.State == metadata.MirrorFailed {
			add("topic "+t.Name, t.Reason+"; "+mirrorAdvice)
		}
		for _, p := range t.Partitions {
			subject := fmt.Sprintf("partition %s-%d", t.Name, p.Partition)
			if t.State != metadata.MirrorFailed {
				add(subject, cmp.Or(p.Error, p.Stall))
			}
			if p.LostOffsets > 0 {
				add(subject, fmt.Sprintf("lacks %s below %d, which the source deleted before they were copied", plural.Count(p.LostOffsets, "offset"), p.LostBelow))
			}
			if p.AwaitsComparison {
				add(subject, link.AwaitsComparisonText)
			}
			if p.MissedTombstones {
				add(subject, "may have keys whose tombstones the source removed before they were copied; "+mirrorAdvice)
			}
		}
	}
	return append(found, slices.DeleteFunc(slices.Clone(s.Notes), func(n link.Note) bool { return !n.Blocking })...)
}
