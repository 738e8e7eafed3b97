package linkcmd

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/unitflag"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// proposer is `pawl link create` or `pawl link update`.
type proposer struct {
	link.Proposal
	flags      *pflag.FlagSet
	configFile string
	settings   []string
	cleared    map[*[]string]bool // the lists whose earlier values an update drops
	dryRun     bool
}

type createResult struct {
	Applied bool       `json:"applied"`
	Plan    *link.Plan `json:"plan"`
}

func createCommand(a *cli.App) *cobra.Command {
	return new(proposer).attach(a, &cobra.Command{
		Use: "create NAME --from HOST:PORT", Short: "Check a source, and begin to mirror it",
		Long: `Mirror the source's topics, and follow their partitions and settings, the groups, ACLs, quotas and schemas.
The mirrors are read-only until promote or failover. The source is only read.

A broker first examines the source. The command lists what is not copied or works differently, and after a problem
it changes nothing. A PATTERN is a regular expression for a whole name.`,
		Example: `  pawl link create old --from kafka-1:9093 --from-config kafka.properties --dry-run
  pawl link create standby --from pawl-1:9092 --topic 'orders.*' --set retention.ms=-1`,
	})
}

func updateCommand(a *cli.App) *cobra.Command {
	p := &proposer{Proposal: link.Proposal{Update: true}}
	return p.attach(a, &cobra.Command{
		Use: "update NAME", Short: "Change a link's credentials or options",
		Long: `--set, --skip, --exclude-topic and --exclude-group add to the earlier values, unless their first value is empty.
The other flags replace them. An empty value alone clears a list.
--from replaces the credentials too, so repeat --from-config with it.
A mirror that the patterns no longer select continues until you delete its topic.`,
		Example: `  pawl link update old --from-config kafka.properties
  pawl link update old --rate 50000000 --exclude-topic 'test-.*'`,
	})
}

func (p *proposer) attach(a *cli.App, cmd *cobra.Command) *cobra.Command {
	cmd.Args, cmd.RunE = cli.Positional("NAME"), connected(a, p.run)
	cmd.PreRunE = func(*cobra.Command, []string) error { return p.parseFlags() }
	p.flags = cmd.Flags()
	p.flags.StringSliceVar(&p.Spec.Bootstrap, "from", nil, "bootstrap brokers of the source, host:port,... (default bootstrap.servers of --from-config)")
	p.flags.StringVar(&p.configFile, "from-config", "", "Kafka client properties file with TLS and SASL settings for the source")
	p.flags.StringArrayVar(&p.Spec.Topics, "topic", nil, "mirror the topics that match `PATTERN`; may be repeated (default all)")
	p.flags.StringArrayVar(&p.Spec.ExcludeTopics, "exclude-topic", nil, "leave out the topics that match `PATTERN`; may be repeated")
	p.flags.StringArrayVar(&p.Spec.Groups, "group", nil, "copy the groups that match `PATTERN`; may be repeated (default all)")
	p.flags.StringArrayVar(&p.Spec.ExcludeGroups, "exclude-group", nil, "leave out the groups that match `PATTERN`; may be repeated")
	p.flags.StringArrayVar(&p.Spec.Skip, "skip", nil, "leave out any of groups,acls,quotas,schemas")
	p.flags.BoolVar(&p.Spec.AllAccess, "all-access", false, "copy ACLs as they are, so that they also apply to topics and groups that are not mirrored")
	p.flags.StringArrayVar(&p.settings, "set", nil, "topic setting as key=value, which replaces the source's in every mirror; may be repeated")
	p.flags.Int16Var(&p.Spec.Replication, "replication", 0, "replication factor of new mirrors (default as the source's was chosen, at most the number of brokers)")
	p.flags.Int64Var(&p.Spec.BytesPerSecond, "rate", 0, "limit in bytes of records per second, for each broker (default none)")
	unitflag.AcceptSize(p.flags.Lookup("rate"))
	p.flags.BoolVar(&p.dryRun, "dry-run", false, "show the plan and change nothing")
	return cmd
}

func (p *proposer) parseFlags() error {
	if len(p.Spec.Skip) > 0 {
		p.Spec.Skip = strings.Split(strings.Join(p.Spec.Skip, ","), ",")
	}
	p.cleared = map[*[]string]bool{}
	for _, list := range []*[]string{&p.Spec.Topics, &p.Spec.ExcludeTopics, &p.Spec.Groups, &p.Spec.ExcludeGroups, &p.Spec.Skip, &p.settings} {
		if p.Update && len(*list) > 0 && (*list)[0] == "" {
			*list, p.cleared[list] = (*list)[1:], true
		}
	}
	p.Spec.Settings = map[string]string{}
	for _, setting := range p.settings {
		name, value, ok := strings.Cut(setting, "=")
		if !ok {
			return cli.Usage("--set %s: want key=value", setting)
		}
		value, err := units.Expand(name, value)
		if err != nil {
			return cli.Usage("--set %v", err)
		}
		p.Spec.Settings[name] = value
	}
	if !p.Update || p.flags.Changed("from") || p.flags.Changed("from-config") {
		servers, secret, err := cli.PackClientConfig(p.configFile)
		if err != nil {
			return fmt.Errorf("--from-config: %w", err)
		}
		if p.Secret = secret; !p.flags.Changed("from") {
			p.Spec.Bootstrap = servers
		}
	}
	for _, addr := range p.Spec.Bootstrap {
		host, port, _ := net.SplitHostPort(addr) // both are empty after an error
		if _, err := strconv.ParseUint(port, 10, 16); err != nil || host == "" {
			return cli.Usage("--from %q: want HOST:PORT", addr)
		}
	}
	if p.Update {
		return nil
	}
	return p.validate()
}

func (p *proposer) validate() error {
	if err := p.Spec.Validate(); err != nil {
		return cli.Usage("%v", err)
	}
	return nil
}

// inherit takes the options without a flag from the existing link.
func (p *proposer) inherit(in invocation) error {
	links, err := in.describe()
	if err != nil {
		return err
	}
	old := links[0].Spec
	p.Replaces = links[0].SpecVersion
	if len(p.Spec.Bootstrap) == 0 {
		p.Spec.Bootstrap = old.Bootstrap
	}
	keep(p.flags, "topic", &p.Spec.Topics, old.Topics)
	p.extend(&p.Spec.ExcludeTopics, old.ExcludeTopics)
	keep(p.flags, "group", &p.Spec.Groups, old.Groups)
	p.extend(&p.Spec.ExcludeGroups, old.ExcludeGroups)
	p.extend(&p.Spec.Skip, old.Skip)
	keep(p.flags, "all-access", &p.Spec.AllAccess, old.AllAccess)
	keep(p.flags, "replication", &p.Spec.Replication, old.Replication)
	keep(p.flags, "rate", &p.Spec.BytesPerSecond, old.BytesPerSecond)
	// Settings are merged, since dropping one such as retention.ms=-1 unasked would delete records.
	for name, value := range old.Settings {
		if _, replaced := p.Spec.Settings[name]; !replaced && !p.cleared[&p.settings] {
			p.Spec.Settings[name] = value
		}
	}
	return p.validate()
}

// extend keeps the earlier exclusions, since dropping one unasked would copy what was meant to stay on the source.
func (p *proposer) extend(list *[]string, old []string) {
	if !p.cleared[list] {
		*list = append(*list, old...)
		slices.Sort(*list)
		*list = slices.Compact(*list)
	}
}

func keep[T any](flags *pflag.FlagSet, name string, field *T, old T) {
	if !flags.Changed(name) {
		*field = old
	}
}

func (p *proposer) run(in invocation) error {
	p.Name = in.name
	verb := "created"
	if p.Update {
		verb = "updated"
		if err := p.inherit(in); err != nil {
			return err
		}
	}
	plan, err := p.propose(in)
	if plan == nil {
		return withAdvice(err)
	}
	result := createResult{Applied: err == nil && !p.dryRun, Plan: plan}
	if result.Applied && !p.Update {
		awaitMirrors(in, len(plan.Topics))
	}
	return cmp.Or(err, in.Print(result, func(w io.Writer) {
		printPlan(w, plan)
		if result.Applied {
			fmt.Fprintf(w, "%s link %s; follow it with %s\n", verb, p.Name, terminal.Advice(w, advice.Sprintf("`pawl link status %s`", p.Name)))
		}
	}))
}

func (p *proposer) propose(in invocation) (plan *link.Plan, err error) {
	in.Progress("examining the source")
	defer in.Progress("")
	attempt := link.Create
	if p.dryRun {
		attempt = link.Check
	}
	err = in.retry(func() error {
		latest, err := attempt(in.client, p.Proposal)
		if plan != nil && errors.Is(err, kerr.DuplicateResource) { // the response to the last attempt was lost
			return nil
		}
		plan = cmp.Or(latest, plan)
		return err
	})
	return plan, err
}

// awaitMirrors lets the next command of a script find the topics. The link exists even if they take longer.
func awaitMirrors(in invocation, count int) {
	_ = in.retry(func() error {
		links, err := link.Describe(in.client, in.name)
		if err == nil && len(links[0].Topics) < count {
			return kclient.ErrIncomplete
		}
		return err
	})
}

func withAdvice(err error) error {
	switch {
	case !errors.Is(err, link.ErrSource):
		return err
	case errors.Is(err, kerr.SaslAuthenticationFailed):
		return fmt.Errorf("%w; check the credentials in --from-config", err)
	}
	return fmt.Errorf("%w; this cluster's brokers must reach the source's, with the TLS and SASL settings of --from-config", err)
}

func printPlan(w io.Writer, plan *link.Plan) {
	fmt.Fprintf(w, "Mirror %s of cluster %s, with %s, %s, %s and %s.\n", plural.Count(len(plan.Topics), "topic"), terminal.Quote(plan.SourceCluster),
		plural.Count(plan.Groups, "group"), plural.Count(plan.ACLs, "new ACL"), plural.Count(plan.Quotas, "quota"), plural.Count(plan.Schemas, "schema"))
	if len(plan.Topics) > 0 {
		cli.Row(w, "TOPIC", "PARTITIONS", "REPLICATION")
	}
	for _, t := range plan.Topics {
		cli.Row(w, t.Name, t.Partitions, t.Replication)
	}
	printNotes(w, plan.Notes)
}
