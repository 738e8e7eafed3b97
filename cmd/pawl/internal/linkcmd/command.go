// Package linkcmd implements `pawl link`. The brokers do the work; see package link.
package linkcmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// Command is `pawl link`.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "link", Short: "Mirror a Kafka or pawl cluster into this one, with the same offsets",
		Long: "Mirror another cluster, the source, into the pawl cluster that --brokers names.",
		Example: `  pawl link create old --from kafka-1:9092
  pawl link status old
  pawl link verify old
  pawl link promote old --timeout 5m`,
	}
	cli.RequireSubcommand(cmd)
	a.ClientFlags(cmd)
	cmd.AddCommand(createCommand(a), updateCommand(a), listCommand(a), statusCommand(a), verifyCommand(a), promoteCommand(a), failoverCommand(a), deleteCommand(a))
	cmd.AddCommand(stateCommand(a, linkwire.Pause, "Stop copying; the mirrors stay read-only"), stateCommand(a, linkwire.Resume, "Continue a paused link"))
	return cmd
}

// invocation is a running command.
type invocation struct {
	*cli.App
	ctx     context.Context
	client  *kclient.Client
	name    string // of the link, if the command has one
	timeout time.Duration
}

// connected returns a RunE that calls run with a client. --timeout limits its retries, but not the work of the brokers.
func connected(a *cli.App, run func(invocation) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		in := invocation{App: a, ctx: cmd.Context(), name: strings.Join(args, "")}
		in.timeout, _ = cmd.Flags().GetDuration("timeout") // App.ClientFlags has defined it
		if len(args) > 0 && metadata.ValidateTopicName(in.name) != nil {
			return cli.Usage("link name %.300q: want 1 to 249 letters, digits, '.', '_' or '-'", in.name)
		}
		var result error // bypasses WithClient, whose advice would mistake the source's errors for this cluster's
		err := a.WithClient(in.ctx, "", func(_ context.Context, client *kgo.Client) error {
			const minRequestTimeout, maxRequestTimeout = 10 * time.Second, 30 * time.Second
			transport := franz.Transport{Context: in.ctx, Client: client, Timeout: min(max(in.timeout, minRequestTimeout), maxRequestTimeout)}
			in.client = &kclient.Client{Runtime: franz.NewRuntime(in.ctx), Transport: transport}
			result = run(in)
			return nil
		})
		switch {
		case result != nil && in.ctx.Err() != nil && slices.Contains([]string{"list", "status", "verify"}, cmd.Name()):
			return errors.New("interrupted")
		case result != nil && in.ctx.Err() != nil:
			return errors.New("interrupted; a change may still take effect, so see pawl link list")
		case errors.Is(result, kerr.ClusterAuthorizationFailed):
			return fmt.Errorf("%w; list and status need Describe on this cluster, and the other commands need Alter", result)
		}
		return errors.Join(err, result)
	}
}

// retry repeats an attempt until --timeout.
func (in invocation) retry(attempt func() error) error {
	ctx, cancel := context.WithTimeout(in.ctx, in.timeout)
	defer cancel()
	return franz.Retry(ctx, kclient.Retriable, attempt)
}

// describe returns the link, or all if the command names none.
func (in invocation) describe() (links []link.Status, err error) {
	err = in.retry(func() error {
		links, err = link.Describe(in.client, in.name)
		return err
	})
	return links, err
}

// apply pauses, resumes or deletes the link.
func (in invocation) apply(action linkwire.Action) error {
	repeated := false
	err := in.retry(func() error {
		err := link.Apply(in.client, linkwire.Change{Action: action, Name: in.name})
		if repeated && action == linkwire.Delete && errors.Is(err, kerr.ResourceNotFound) {
			return nil
		}
		repeated = true
		return err
	})
	if err != nil {
		return err
	}
	return in.Print(actionResult{in.name, action, true}, func(w io.Writer) { fmt.Fprintf(w, "%sd link %s\n", action, in.name) })
}

type actionResult struct {
	Link    string          `json:"link"`
	Action  linkwire.Action `json:"action"`
	Applied bool            `json:"applied"`
}

func stateCommand(a *cli.App, action linkwire.Action, short string) *cobra.Command {
	return &cobra.Command{
		Use: string(action) + " NAME", Short: short, Args: cli.Positional("NAME"), Example: fmt.Sprintf("  pawl link %s old", action),
		RunE: connected(a, func(in invocation) error { return in.apply(action) }),
	}
}

// printLines writes text that may come from the source.
func printLines(w io.Writer, label string, lines ...string) {
	for _, line := range lines {
		fmt.Fprintf(w, "%s: %s\n", label, terminal.Quote(terminal.Advice(w, line)))
	}
}

// printNotes writes one line for like notes.
func printNotes(w io.Writer, notes []link.Note) {
	byBlocking := map[bool][]impact.Effect{}
	for _, same := range kclient.GroupBy(notes, func(n link.Note) string { return n.Text }) {
		const maxSubjects = 10
		n := same[0]
		for _, other := range same[1:min(len(same), maxSubjects)] {
			n.Subject += ", " + other.Subject
		}
		if len(same) > maxSubjects {
			n.Subject += fmt.Sprintf(", and %d more (see --json)", len(same)-maxSubjects)
		}
		byBlocking[n.Blocking] = append(byBlocking[n.Blocking], n.Effect())
	}
	printLines(w, "problem", impact.Summary(byBlocking[true])...)
	printLines(w, "note", impact.Summary(byBlocking[false])...)
}
