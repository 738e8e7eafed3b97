package clusterfile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/aclcheck"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

var errNoEnd = errors.New(`the file may be truncated: to prune or to delete records, its last line must be "end: true"`)

// command holds the flags of one of the commands.
type command struct {
	app   *cli.App
	path  string
	paths []string // of each --file; the last is path
	policy
	approval.Flags
	ignoreExtras bool
	timeout      time.Duration // of each request
}

// Commands returns export, diff and apply, for a parent that has the client flags.
func Commands(a *cli.App) []*cobra.Command {
	c := &command{app: a}
	export := &cobra.Command{
		Use: "export", Short: "Print the settings, topics, quotas, users and ACLs as YAML", Args: cli.Positional(),
		Example: "  pawl cluster export > cluster.yaml", RunE: c.export,
	}
	diff := &cobra.Command{
		Use: "diff --file FILE", Short: "Compare the cluster with a YAML file, and exit with 1 if they differ", Args: cli.Positional(),
		Example: "  pawl cluster diff --file cluster.yaml", RunE: c.withPlan(c.diff),
	}
	diff.Flags().BoolVar(&c.prune, "prune", false, "show the plan of apply --prune")
	diff.Flags().BoolVar(&c.ignoreExtras, "ignore-extras", false, "ignore what only the cluster has")
	apply := &cobra.Command{
		Use: "apply --file FILE", Short: "Change the cluster to match a YAML file", Args: cli.Positional(),
		Example: "  pawl cluster apply --file cluster.yaml\n  pawl cluster apply --file cluster.yaml --prune --dry-run", RunE: c.withPlan(c.apply),
	}
	apply.Flags().BoolVar(&c.prune, "prune", false, "remove what the file's sections do not list, including topics")
	apply.Flags().BoolVar(&c.DryRun, "dry-run", false, "validate and print the plan, and change nothing")
	apply.Flags().BoolVar(&c.Yes, "yes", false, "do not ask for confirmation")
	apply.Flags().BoolVar(&c.resetPasswords, "reset-passwords", false, "set the file's passwords without comparing them")
	for _, cmd := range []*cobra.Command{diff, apply} {
		cmd.Flags().StringArrayVarP(&c.paths, "file", "f", nil, "the YAML `file`, or - for standard input")
		cmd.Flags().StringVar(&c.principal, "principal", "", "your principal, if you log in with a certificate or a token")
	}
	return []*cobra.Command{export, diff, apply}
}

// connect calls f without the deadline of WithClient, and without its advice, which is meant for single requests.
func (c *command) connect(cmd *cobra.Command, f func(*cluster) error) (result error) {
	ctx := cmd.Context()
	c.timeout, _ = cmd.Flags().GetDuration("timeout") // App.ClientFlags has defined it
	err := c.app.WithController(ctx, "", func(_ context.Context, client *kgo.Client) error {
		transport := franz.Transport{Context: ctx, Client: client, Timeout: c.timeout}
		result = f(&cluster{
			Admin:         kclient.Admin{Client: &kclient.Client{Runtime: franz.NewRuntime(ctx), Transport: askForOwners{transport}}, Node: kclient.AnyNode},
			timeoutMillis: c.app.BrokerTimeoutMillis(),
			login: func(m kadm.ScramMechanism, user, password string) error {
				ctx, cancel := context.WithTimeout(ctx, c.timeout)
				defer cancel()
				return login(ctx, client, m, user, password)
			},
		})
		return nil
	})
	err = cmp.Or(err, result)
	if principal := c.app.Principal(ctx); principal != "" && (isDenied(err) || errors.Is(err, kerr.SaslAuthenticationFailed)) {
		return fmt.Errorf("as %s: %w", principal, err)
	}
	return err
}

func (c *command) export(cmd *cobra.Command, _ []string) error {
	if cmd.Flags().Changed("json") {
		return cli.Usage("--json does not apply, since the output is YAML")
	}
	return c.connect(cmd, func(cluster *cluster) error {
		const whole = true
		have, err := cluster.read(spec{
			settings: settings{}, groups: map[string]settings{}, quotas: map[entity]settings{}, users: map[string]user{}, acls: map[acl]int{},
		}, whole)
		if err != nil {
			return err
		}
		c.warn(have.warnings...)
		for _, a := range keys(have.acls) {
			if err := a.check(); err != nil {
				c.warn(fmt.Sprintf("apply will not create the ACL %s on another cluster, so delete it from the file first: %v", a, err))
			}
		}
		return have.export(c.app.Out)
	})
}

func (c *command) load() (want spec, err error) {
	in := c.app.In
	if c.path != "-" {
		f, err := os.Open(c.path)
		if err != nil {
			return want, errors.Unwrap(err) // the caller names the file
		}
		defer f.Close()
		in = f
	}
	if want, err = parse(in); err != nil {
		return want, err
	}
	if c.prune && !want.complete {
		return want, errNoEnd
	}
	return want, want.readPasswords(filepath.Dir(c.path), c.app.Getenv)
}

func (c *command) withPlan(f func(context.Context, *plan) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		known := c.app.Principal(cmd.Context())
		if aclcheck.IsURI(c.principal) {
			c.principal = "User:" + c.principal
		}
		if c.paths = slices.Compact(c.paths); len(c.paths) > 0 {
			c.path = c.paths[len(c.paths)-1]
		}
		switch {
		case len(c.paths) > 1 && c.prune && cmd.Name() == "apply":
			return cli.Usage("--prune takes one --file, since it would remove what the others list: merge the files")
		case c.path == "":
			return cli.Usage("--file is missing")
		case c.prune && c.ignoreExtras:
			return cli.Usage("--prune and --ignore-extras cannot be combined")
		case c.path == "-" && cmd.Name() == "apply" && c.Asks():
			return cli.Usage("--file - leaves no input for the confirmation: add --yes or --dry-run")
		case len(c.paths) > 1:
			c.warn("--file takes one value, so the earlier one is ignored")
		case c.principal != "" && (!strings.Contains(c.principal, ":") || known != "" && known != c.principal):
			return cli.Usage("--principal %s: want %s", c.principal, cmp.Or(known, "a principal such as User:CN=admin"))
		}
		c.principal = cmp.Or(c.principal, known)
		want, err := c.load()
		if err != nil {
			return fmt.Errorf("%s: %w", c.path, err)
		}
		return c.connect(cmd, func(cluster *cluster) error {
			p, err := cluster.plan(want, c.policy)
			if err != nil {
				return err
			}
			if len(p.problems) > 0 {
				return fmt.Errorf("nothing was changed: %s: %w", c.path, errors.Join(p.problems...))
			}
			c.warn(p.warnings...)
			return f(cmd.Context(), p)
		})
	}
}

func (c *command) diff(_ context.Context, p *plan) error {
	if c.ignoreExtras {
		p.extras = nil
	}
	if err := c.print(p); err != nil || len(p.steps)+len(p.extras) == 0 {
		return err
	}
	return fmt.Errorf("the cluster differs from %s", c.path)
}

func (c *command) apply(ctx context.Context, p *plan) error {
	if len(p.steps) == 0 {
		return c.print(p)
	}
	return c.Run(ctx, c.app.In, c.app.Err, approval.Steps{
		Plan:    func() error { return c.validate(p) },
		Recheck: func() error { return c.recheck(p) },
		Apply:   func() error { return c.execute(p) },
	})
}

func (c *command) validate(p *plan) error {
	const validateOnly = true
	if _, err := p.run(validateOnly, c.app.Progress); err != nil {
		return fmt.Errorf("nothing was changed: %s: %w", c.path, err)
	}
	if err := c.print(p); err != nil {
		return err
	}
	// A number that is cut short is a valid, shorter retention.
	if !p.want.complete && countLosses(p.changes()) > 0 {
		return fmt.Errorf("%s: %w", c.path, errNoEnd)
	}
	return nil
}

func (c *command) recheck(p *plan) error {
	current, err := p.cluster.plan(p.want, c.policy)
	if err != nil {
		return err
	}
	sameEffects := slices.Equal(current.effects, p.effects) && reflect.DeepEqual(current.access, p.access)
	if len(current.problems) > 0 || !slices.Equal(current.changes(), p.changes()) || !sameEffects {
		return fmt.Errorf("the cluster %w", approval.ErrStale)
	}
	return nil
}

func (c *command) execute(p *plan) error {
	const validateOnly = false
	changes := p.changes()
	if done, err := p.run(validateOnly, c.app.Progress); err != nil {
		return fmt.Errorf("stopped after %d of %s (repeat the command to continue): %w", done, plural.Count(len(changes), "change"), err)
	}
	fmt.Fprintf(c.app.Err, "applied %s\n", plural.Count(len(changes), "change"))
	if err := c.awaitVisible(p); err != nil {
		c.warn("the changes were accepted, but could not be read back: " + err.Error())
	}
	return nil
}

// awaitVisible waits until the broker shows the changes, which Kafka does only some time after it has accepted them.
func (c *command) awaitVisible(p *plan) error {
	return kclient.Retry{If: kclient.Retriable, For: c.timeout}.Do(p.cluster.Runtime, func() error {
		rest, err := p.cluster.plan(p.want, policy{prune: c.prune, principal: c.principal})
		if err == nil && len(rest.steps) > 0 {
			return kclient.Transient(fmt.Errorf("%s still differs", rest.changes()[0].Resource))
		}
		return err
	})
}

func (c *command) warn(warnings ...string) {
	for _, text := range warnings {
		fmt.Fprintln(c.app.Err, "warning:", text)
	}
}

func countLosses(changes []change) (n int) {
	for _, c := range changes {
		if c.DeletesRecords != "" {
			n++
		}
	}
	return n
}

func (c *command) print(p *plan) error {
	changes := p.changes()
	result := map[string]any{"changes": changes, "extras": append([]change{}, p.extras...)}
	result["effects"] = append([]string{}, impact.Sentences(p.effects)...)
	if len(p.access) > 0 {
		result["access"] = p.access
	}
	return c.app.Print(result, func(w io.Writer) {
		row := func(kind, text string) {
			if terminal.IsTerminal(c.app.Out) {
				text = units.InMessage(text)
			}
			cli.Row(w, kind, text)
		}
		for _, change := range changes {
			row(change.Action, change.String())
		}
		for _, extra := range p.extras {
			row("extra", extra.String())
		}
		for _, effect := range impact.Summary(p.effects) {
			row("effect", terminal.Advice(w, effect))
		}
		for _, effect := range p.access {
			cli.Row(w, "access", terminal.Advice(w, effect.String()))
		}
		fmt.Fprint(w, plural.Count(len(changes), "change"))
		if n := countLosses(changes); n > 0 {
			fmt.Fprintf(w, "; DELETES RECORDS of %s", plural.Count(n, "topic"))
		}
		if len(p.extras) > 0 {
			fmt.Fprintf(w, "; %s kept without --prune", plural.Count(len(p.extras), "extra"))
		}
		fmt.Fprintln(w)
	})
}
