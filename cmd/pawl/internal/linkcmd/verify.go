package linkcmd

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/plural"
)

func verifyCommand(a *cli.App) *cobra.Command {
	var topics []string
	cmd := &cobra.Command{
		Use: "verify NAME", Short: "Compare the mirrors with the source, record by record", Args: cli.Positional("NAME"),
		Long: `Compare the offset, timestamp, key, value and headers of each committed record, in the range that both sides have.
A broker reads both logs. Exits with 1 on a difference, or if the link has no mirror.`,
		Example: "  pawl link verify old --topic orders",
		RunE:    connected(a, func(in invocation) error { return verify(in, topics) }),
	}
	addTopicFlag(cmd, &topics)
	return cmd
}

func verify(in invocation, topics []string) error {
	links, err := in.describe()
	if err != nil {
		return err
	}
	status := links[0]
	if len(status.Topics) == 0 {
		return advice.Errorf("link %s has no mirror to compare; see `pawl link status %[1]s`", in.name)
	}
	in.Progress("comparing records")
	v, err := link.Verify(in.client, in.name, topics)
	in.Progress("")
	if err != nil {
		return err
	}
	if len(v.Differences) > 0 {
		err = fmt.Errorf("the mirrors differ from the source in %s; %s", plural.Count(len(v.Differences), "partition"), adviceFor(v.Differences, status))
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
		if v.Expired > 0 {
			printLines(w, "not compared", plural.Count(v.Expired, "offset")+" that the source has, and the mirrors' retention has deleted")
		}
		if len(topics) == 0 {
			printNotes(w, problems(status))
		}
	}))
}

// checkPromoted looks for a client that a promotion has missed. The last records are compared too, since older releases
// have stored no end offsets.
func checkPromoted(in invocation, s link.Status) error {
	const lastOffsets = 1000
	var topics []string
	for _, t := range s.Topics {
		if t.State == metadata.MirrorPromoted {
			topics = append(topics, t.Name)
		}
	}
	if len(topics) == 0 {
		return nil
	}
	v, err := link.VerifyLast(in.client, in.name, topics, lastOffsets)
	if err != nil {
		return fmt.Errorf("cannot check the source for new records: %w", err)
	}
	if len(v.Differences) > 0 {
		return advice.Errorf("partition %v has changed on the source since the promotion; see `pawl link verify %s`", v.Differences[0].TopicPartition, in.name)
	}
	var late []link.Note
	err = in.retry(func() (err error) {
		late, err = link.CheckSource(in.client, s)
		return err
	})
	if err != nil {
		return fmt.Errorf("cannot check the source for new commits: %w", err)
	}
	if len(late) > 0 {
		return fmt.Errorf("%v", late[0])
	}
	return nil
}

// adviceFor never suggests deleting a writable topic, which has records of its own and is not copied again.
func adviceFor(differences []link.Difference, s link.Status) string {
	mirrors := readOnly(s)
	advice := ""
	for _, d := range differences {
		switch {
		case slices.ContainsFunc(mirrors, func(t link.TopicStatus) bool { return t.Name == d.Topic }):
			advice = mirrorAdvice
		case d.SourceDeleted:
			advice = cmp.Or(advice, fmt.Sprintf("the source has deleted topic %s, so nothing is left to read there: compare the others with --topic", d.Topic))
		default:
			return fmt.Sprintf("topic %s is no longer copied: stop its producers on the source, and %s", d.Topic, s.Spec.ReadAdvice(d.TopicPartition, d.Offset))
		}
	}
	return advice
}
