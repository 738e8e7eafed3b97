package schemacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/registryclient"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// This file is `pawl schema import`. It reads a snapshot of each registry, plans the changes, applies them,
// and plans again to verify the result.

type importFlags struct {
	from, configFile string
	properties       []string
	approval.Flags
}

func importCommand(e *env) *cobra.Command {
	var f importFlags
	cmd := &cobra.Command{
		Use: "import", Short: "Copy a running registry, and keep its ids", Args: cli.Positional(),
		Long: `Copy a Confluent-compatible registry: its ids, versions, texts, references, soft-deleted versions, metadata,
rules, configs and modes. The source is only read, and only with the credentials of --from-config and --from-property.
Only the subjects that the source shows to that user are copied.

Nothing is written if the target uses one of the source's ids or versions for another schema. The target is in IMPORT
mode during the copy, and is compared with the source afterwards. Exits with 1 if something was not copied.

Repeat the command after an interruption, or to copy what has changed.`,
		Example: `  pawl schema import --from http://old-registry:8081 --dry-run
  pawl schema import --from https://old-registry:8081 --from-config old.properties --registry https://pawl-1:8081`,
	}
	flags := cmd.Flags()
	flags.StringVar(&f.from, "from", "", "the registry to copy, URL,...")
	flags.StringVar(&f.configFile, "from-config", "", "client properties file with the source's TLS settings and credentials")
	flags.StringArrayVar(&f.properties, "from-property", nil, "a property of the source as key=value, such as basic.auth.user.info=USER:PASSWORD")
	flags.BoolVar(&f.DryRun, "dry-run", false, "print the plan and change nothing")
	flags.BoolVar(&f.Yes, "yes", false, "do not ask for confirmation")
	cmd.RunE = e.run(func(ctx context.Context, _ string) error {
		if f.from == "" {
			return cli.Usage("--from is missing: want the URL of the registry to copy")
		}
		source, err := e.app.SourceRegistry(f.from, f.configFile, f.properties)
		if err != nil {
			return err
		}
		defer source.Close()
		if source.String() == e.registry.String() {
			return cli.Usage("%s is both the source and the target: name the target with --registry", source)
		}
		report, err := e.importRegistry(ctx, source, f)
		e.app.Progress("")
		if err != nil {
			return err
		}
		return cmp.Or(e.app.Print(report, report.print), report.err())
	})
	return cmd
}

func (e *env) importRegistry(ctx context.Context, from *registryclient.Client, f importFlags) (*importReport, error) {
	e.app.Progress("reading the source")
	source, err := readSnapshot(ctx, from, nil)
	if err != nil {
		return nil, fmt.Errorf("read the source: %w", err)
	}
	hidden, err := findHidden(ctx, from, source)
	if err != nil {
		return nil, fmt.Errorf("look for hidden schemas in the source: %w", err)
	}
	e.app.Progress("reading the target")
	// The API does not list subjects without versions, so the source's subjects are looked up in the target by name.
	before, err := readSnapshot(ctx, e.registry, source)
	if err != nil {
		return nil, fmt.Errorf("read the target: %w", err)
	}
	e.app.Progress("")
	p := newPlan(source, before)
	report := newImportReport(source, p)
	report.HiddenIDs, report.target = hidden, e.registry.String()
	if len(p.conflicts) > 0 || p.changes() == 0 {
		report.Applied = len(p.conflicts) == 0 && !f.DryRun
		return report, nil
	}
	show := func() error {
		if f.Asks() {
			fmt.Fprintf(e.app.Err, "Import from %s to %s.\n", from, e.registry)
			report.print(e.app.Err)
		}
		return nil
	}
	apply := func() error {
		m := &importer{source: source, target: e.registry, progress: e.app.Progress, rejected: map[string]string{}}
		if err := m.apply(ctx, p, before); err != nil {
			return fmt.Errorf("%w; the target may stay in IMPORT mode until you repeat the command", err)
		}
		e.app.Progress("verifying the target")
		after, err := readSnapshot(ctx, e.registry, source)
		if err != nil {
			return fmt.Errorf("the copy is written but not verified, so repeat the command: %w", err)
		}
		report.subtract(newPlan(source, after), m.rejected)
		return nil
	}
	return report, f.Run(ctx, e.app.In, e.app.Err, approval.Steps{Plan: show, Apply: apply})
}

// importReport is the plan of an import, or its result if Applied is set.
type importReport struct {
	Applied        bool `json:"applied"`
	SourceVersions int  `json:"source_versions"`
	// These four count the changes.
	Versions    int `json:"versions"`
	SoftDeletes int `json:"soft_deletes"`
	Configs     int `json:"configs"`
	Modes       int `json:"modes"`

	OnlyInTarget int      `json:"only_in_target"` // versions
	Mode         string   `json:"mode"`           // the source's global mode, which the target gets
	Conflicts    []string `json:"conflicts"`
	NotCopied    []string `json:"not_copied"`
	// HiddenIDs are ids that the source denies to this user; see findHidden.
	HiddenIDs []schema.ID `json:"hidden_ids"`

	target    string   // its addresses
	overrides []string // the soft deletes, configs and modes, which may undo changes to the target
}

func newImportReport(source *snapshot, p *plan) *importReport {
	return &importReport{
		SourceVersions: len(source.versions), Versions: len(p.register), SoftDeletes: len(p.delete), Configs: len(p.configs), Modes: len(p.modes),
		OnlyInTarget: p.extra, Mode: source.scopes[registryclient.Global].mode,
		overrides: p.remaining()[len(p.register):],
		Conflicts: append([]string{}, p.conflicts...), NotCopied: append([]string{}, p.uncopyable...),
	}
}

// subtract turns the plan into the result. left is the plan that remains after the import. rejected has the target's
// reason for each item of left that it did not accept.
func (r *importReport) subtract(left *plan, rejected map[string]string) {
	r.Applied = true
	r.Versions -= len(left.register)
	r.SoftDeletes -= len(left.delete)
	r.Configs = max(r.Configs-len(left.configs), 0)
	r.Modes = max(r.Modes-len(left.modes), 0)
	r.NotCopied = append(append([]string{}, left.uncopyable...), left.conflicts...)
	for _, item := range left.remaining() {
		r.NotCopied = append(r.NotCopied, item+": "+cmp.Or(rejected[item], "the target accepted it, but differs from the source"))
	}
}

func (r *importReport) print(w io.Writer) {
	verb := "would copy"
	if r.Applied {
		verb = "copied"
	}
	if len(r.Conflicts) == 0 {
		fmt.Fprintf(w, "%s %d of %s, %s, %s and %s\n", verb, r.Versions, plural.Count(r.SourceVersions, "version"),
			plural.Count(r.SoftDeletes, "soft delete"), plural.Count(r.Configs, "config"), plural.Count(r.Modes, "mode"))
	}
	for _, conflict := range r.Conflicts {
		cli.Row(w, "conflict: "+conflict)
	}
	for _, item := range r.NotCopied {
		cli.Row(w, "not copied: "+item)
	}
	if r.OnlyInTarget > 0 {
		fmt.Fprintf(w, "the target keeps %s that the source lacks\n", plural.Count(r.OnlyInTarget, "version"))
	}
	if len(r.HiddenIDs) > 0 {
		fmt.Fprintf(w, "warning: the source hides at least %s from this user, such as id %d: import as a user who may read every subject\n",
			plural.Count(len(r.HiddenIDs), "schema"), r.HiddenIDs[0])
	}
	if !r.Applied {
		for _, item := range r.overrides {
			cli.Row(w, "as in the source: "+item)
		}
		fmt.Fprintln(w, "note: only the subjects that the source shows to this user are copied")
		fmt.Fprintln(w, "note: the plan cannot see ids that the target has deleted permanently; the target rejects other schemas with those ids")
		return
	}
	if len(r.NotCopied) == 0 {
		fmt.Fprintln(w, "verified: the target has all that the source shows to this user; subjects that its ACLs hide are not copied")
	}
	fmt.Fprintln(w, "note: the source does not list aliases, or other configs and modes of subjects without versions, so they are not copied")
	if r.Mode != readWrite {
		fmt.Fprint(w, advice.Sprintf("the target is in mode %s like the source; allow new schemas with: `pawl schema mode --set READWRITE --registry %s`\n",
			terminal.Quote(r.Mode), r.target))
	}
}

func (r *importReport) err() error {
	switch {
	case len(r.Conflicts) > 0:
		return advice.Errorf("%s, and nothing was changed: import into an empty registry, or, if no stored record uses the target's ids, "+
			"reset it with `pawl topic delete %s --force --brokers TARGET`", plural.Count(len(r.Conflicts), "conflict"), metadata.Schemas)
	case len(r.NotCopied) > 0:
		return fmt.Errorf("%s cannot be copied", plural.Count(len(r.NotCopied), "item"))
	}
	return nil
}
