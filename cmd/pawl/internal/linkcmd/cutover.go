package linkcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// cutover has the flags of a command that cannot be undone.
type cutover struct {
	topics []string
	approval.Flags
	force bool
}

func (c *cutover) addFlags(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&c.DryRun, "dry-run", false, "show what the command would do")
	cmd.Flags().BoolVar(&c.Yes, "yes", false, "do not ask for confirmation")
}

// addTopicFlag rejects an empty value, such as that of an unset variable, which would select every topic.
func addTopicFlag(cmd *cobra.Command, topics *[]string) {
	cmd.Flags().StringSliceVar(topics, "topic", nil, "only the mirror with this name; may be repeated (default all)")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		if cmd.Flags().Changed("topic") && len(*topics) == 0 {
			return cli.Usage("--topic is empty: want the name of a mirror")
		}
		return nil
	}
}

// runLossless runs a step that loses no data, so only a terminal is asked. The step itself checks the link, after the
// prompt, and obeys --dry-run.
func (c *cutover) runLossless(in invocation, plan string, step func() error) error {
	c.Yes = c.Yes || !terminal.IsTerminal(in.In)
	show := func() error {
		if c.DryRun {
			return step()
		} else if c.Asks() {
			fmt.Fprintln(in.Err, plan)
		}
		return nil
	}
	return c.Run(in.ctx, in.In, in.Err, approval.Steps{Plan: show, Apply: step})
}

func (c *cutover) plan(name string) string {
	return fmt.Sprintf("Make %s of link %s writable, and stop copying for good.", cmp.Or(strings.Join(c.topics, ", "), "all mirrors"), name)
}

func promoteCommand(a *cli.App) *cobra.Command {
	c := &cutover{}
	cmd := &cobra.Command{
		Use: "promote NAME", Short: "Make the mirrors writable, once nothing would be lost", Args: cli.Positional("NAME"),
		Long: `Wait up to --timeout until the mirrors have everything, copy the groups' offsets a last time, and make the mirrors
writable. Stop the applications on the source first: the command names what is still writing, consuming or open.
It watches the source for 2 s, so it can miss a producer that writes less often; an alert then reports its records.
Without --topic it also stops the link. On a terminal it asks for confirmation.
It also exits with 1 if the source has been used since an earlier promotion, even if it has promoted the other topics.`,
		Example: `  pawl link promote old --dry-run
  pawl link promote old --topic orders --timeout 5m`,
		RunE: connected(a, func(in invocation) error {
			return c.runLossless(in, c.plan(in.name), func() error { return c.promote(in) })
		}),
	}
	c.addFlags(cmd)
	addTopicFlag(cmd, &c.topics)
	return cmd
}

type promoteResult struct {
	Applied bool `json:"applied"`
	link.Promotion
}

func (c *cutover) promote(in invocation) error {
	if err := checkReadable(in, c.topics); err != nil {
		return fmt.Errorf("nothing was promoted: %w", err)
	}
	attempt, verb := link.Promote, "promoted"
	if c.DryRun {
		attempt, verb = link.CheckPromotion, "would promote"
	}
	in.Progress("waiting until the mirrors have everything")
	p, err := attempt(in.client, in.name, c.topics, in.timeout)
	in.Progress("")
	switch {
	case errors.Is(err, link.ErrBlocked):
		err = fmt.Errorf("nothing was promoted: %s", p.Blockers[0])
	case kclient.Retriable(err):
		return advice.Errorf("%w; repeat the command, or if the source is lost, run `pawl link failover %s`", err, in.name)
	case err != nil:
		return err
	}
	passed := err == nil
	if passed && slices.ContainsFunc(p.Notes, func(n link.Note) bool { return n.Blocking }) {
		err = advice.Errorf("topics that were promoted earlier may lack what the source has accepted since; see `pawl link status %s`", in.name)
	}
	return cmp.Or(err, in.Print(promoteResult{passed && !c.DryRun, p}, func(w io.Writer) {
		printLines(w, "problem", p.Blockers...)
		if passed {
			printLines(w, "warning", impact.Abridge(p.Warnings)...)
			printNotes(w, p.Notes)
			printLines(w, "not compared", advice.Sprintf("all but the last records of each partition; before you shut the source down, `pawl link verify %s` reads them all", in.name))
			fmt.Fprintf(w, "%s %s of link %s\n", verb, plural.Count(len(p.Topics), "topic"), in.name)
		}
	}))
}

func failoverCommand(a *cli.App) *cobra.Command {
	c := &cutover{}
	cmd := &cobra.Command{
		Use: "failover NAME", Short: "Make the mirrors writable at once, without the source", Args: cli.Positional("NAME"),
		Long: `Make the mirrors writable as they are, and show what may be missing. Without --topic it also stops the link.
If the source is running, use pawl link promote, which loses nothing.`,
		Example: `  pawl link failover standby --dry-run
  pawl link failover standby --yes`,
		RunE: connected(a, c.failover),
	}
	c.addFlags(cmd)
	addTopicFlag(cmd, &c.topics)
	return cmd
}

type failoverResult struct {
	Applied bool        `json:"applied"`
	Before  link.Status `json:"before"`
}

func (c *cutover) failover(in invocation) error {
	var before link.Status
	err := in.retry(func() (err error) {
		before, err = link.PlanFailover(in.client, in.name, c.topics)
		return err
	})
	if err != nil {
		return err
	}
	printPlan := func(w io.Writer) {
		fmt.Fprintln(w, c.plan(in.name))
		printMissing(w, before)
	}
	show := func() error {
		w := tabwriter.NewWriter(in.Err, 0, 0, 2, ' ', 0)
		if c.DryRun {
			return in.Print(failoverResult{Before: before}, printPlan)
		} else if c.Asks() {
			printPlan(w)
		}
		return w.Flush()
	}
	apply := func() error {
		_, err := link.Failover(in.client, in.name, c.topics)
		return err
	}
	err = c.Run(in.ctx, in.In, in.Err, approval.Steps{Plan: show, Apply: func() error { return in.retry(apply) }})
	if err != nil || c.DryRun {
		return err
	}
	return in.Print(failoverResult{true, before}, func(w io.Writer) {
		if c.Yes {
			printMissing(w, before)
		}
		fmt.Fprintf(w, "failed over %s of link %s\n", plural.Count(len(readOnly(before)), "topic"), in.name)
	})
}

func readOnly(s link.Status) []link.TopicStatus {
	return slices.DeleteFunc(slices.Clone(s.Topics), func(t link.TopicStatus) bool { return len(t.Partitions) == 0 })
}

func printMissing(w io.Writer, s link.Status) {
	if len(readOnly(s)) == 0 {
		return
	}
	printPartitions(w, s)
	printNotes(w, problems(s))
	fmt.Fprintln(w, "The source's records from each END on may be missing; SOURCE-END is only the last end that the link saw.")
	fmt.Fprintln(w, "A transaction over several partitions may be incomplete. Recent topics, schemas, ACLs and commits may be missing too.")
	if s.State == metadata.LinkPaused {
		fmt.Fprintln(w, "The link is paused, and a broker that has restarted since does not know its problems, such as ACLs that were never copied.")
	}
}

func deleteCommand(a *cli.App) *cobra.Command {
	c := &cutover{}
	cmd := &cobra.Command{
		Use: "delete NAME", Short: "Delete a link and its credentials, and keep what it has copied", Args: cli.Positional("NAME"),
		Long: `Delete a link and its credentials, and keep what it has copied. Its mirrors must have been promoted or failed over.
It first checks that the source has received no records, offsets, topics or schemas since the promotion.
Topics that were failed over are not checked.
On a terminal it asks for confirmation.`,
		Example: "  pawl link delete old",
		RunE:    connected(a, c.delete),
	}
	c.addFlags(cmd)
	cmd.Flags().BoolVar(&c.force, "force", false, "do not check the source")
	return cmd
}

func (c *cutover) delete(in invocation) error {
	links, err := in.describe()
	if err != nil {
		return err
	}
	if mirrors := readOnly(links[0]); len(mirrors) > 0 {
		return advice.Errorf("topic %s is still a read-only mirror; first run `pawl link promote %s` or `pawl link failover %[2]s`", mirrors[0].Name, in.name)
	}
	plan := fmt.Sprintf("Delete link %s, and keep its %s.", in.name, plural.Count(len(links[0].Topics), "topic"))
	return c.runLossless(in, plan, func() error {
		if !c.force {
			if err := cmp.Or(checkReadable(in, nil), checkPromoted(in, links[0])); err != nil {
				return fmt.Errorf("%w; to delete the link anyway, add --force", err)
			}
		}
		if c.DryRun {
			return in.Print(actionResult{Link: in.name, Action: linkwire.Delete}, func(w io.Writer) { fmt.Fprintln(w, plan) })
		}
		return in.apply(linkwire.Delete)
	})
}
