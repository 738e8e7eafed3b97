package linkcmd

import (
	"cmp"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/link"
)

func verifyCommand(a *cli.App) *cobra.Command {
	var topics []string
	cmd := &cobra.Command{
		Use: "verify NAME", Short: "Compare the mirrors with the source, record by record", Args: cli.Positional("NAME"),
		Long: `Compare the offset, timestamp, key, value and headers of each committed record, in the range that both sides have.
A broker reads both logs. Exits with 1 on a difference.`,
		Example: "  pawl link verify old --topic orders",
		RunE:    connected(a, func(in invocation) error { return verify(in, topics) }),
	}
	addTopicFlag(cmd, &topics)
	return cmd
}

func verify(in invocation, topics []string) error {
	in.Progress("comparing records")
	v, err := link.Verify(in.client, in.name, topics)
	in.Progress("")
	if err != nil {
		return err
	}
	if len(v.Differences) > 0 {
		err = fmt.Errorf("the mirrors differ from the source in %s; %s", plural.Count(len(v.Differences), "partition"), mirrorAdvice)
	}
	return cmp.Or(err, in.Print(v, func(w io.Writer) {
		fmt.Fprintf(w, "%s in %s, %s\n", plural.Count(v.Records, "equal record"), plural.Count(v.Partitions, "partition"), plural.Count(len(v.Differences), "difference"))
		for _, d := range v.Differences {
			printLines(w, "difference", fmt.Sprintf("partition %v, offset %d: %s", d.TopicPartition, d.Offset, d.Text))
		}
		if v.Compacted > 0 {
			printLines(w, "not compared", plural.Count(v.Compacted, "record")+" that one side has compacted")
		}
		if v.Pending > 0 {
			printLines(w, "not compared", plural.Count(v.Pending, "offset")+" that the link has yet to copy")
		}
	}))
}
