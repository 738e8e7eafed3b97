package backupcmd

import (
	"context"
	"fmt"
	"io"
	"strings"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/config/units"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/approval"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// restorer is `pawl backup restore`.
type restorer struct {
	*operation
	options  backup.RestoreOptions
	settings []string
	approval.Flags
}

// restoreResult is the JSON of the command.
type restoreResult struct {
	Applied bool                `json:"applied"`
	Plan    *backup.RestorePlan `json:"plan"`
}

func restoreCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "restore --from URL", Short: "Restore a backup into a running cluster of any size",
		Long: `Restore a backup, whole or by topic. Records keep their offsets and timestamps, and groups resume where they were.
Start the applications when the command has finished.

It never overwrites a topic, a schema, a setting, a user or a quota. If it is interrupted, repeat it to continue.
In a cluster that is in use, it restores only the users, ACLs and quotas that affect nothing but what it restores.
With --topic or --prefix, it leaves out the brokers' settings, users, ACLs and quotas, and the schema registry's
compatibility levels and modes.`,
		Example: `  pawl backup restore --from s3://backups/prod --dry-run
  pawl backup restore --from s3://backups/prod --yes
  pawl backup restore --from s3://backups/prod --topic orders --prefix restored. --set retention.ms=-1`,
	}
	r := &restorer{operation: newOperation(a, cmd, "from"), options: backup.DefaultRestoreOptions()}
	// These are the ACL operations that a restore needs.
	r.topicOperations, r.groupOperations = "Create, Read, Write, Delete and AlterConfigs", "Read and AlterConfigs"
	r.addRateFlag(cmd)
	flags := cmd.Flags()
	flags.StringVar(&r.options.ID, "id", "", "the backup to restore (default the newest)")
	flags.StringSliceVar(&r.options.Topics, "topic", nil, "restore only this topic, and the groups' offsets in it; may be repeated")
	flags.StringVar(&r.options.Prefix, "prefix", "", "put this before the names of the restored topics and groups")
	flags.Int16Var(&r.options.Replication, "replication", 0, "replication factor (default as the original's was chosen, at most the number of brokers)")
	flags.StringArrayVar(&r.settings, "set", nil, "topic setting as key=value, which replaces that of every restored topic; may be repeated")
	flags.BoolVar(&r.options.SkipOffsets, "skip-offsets", false, "leave out the groups' offsets and settings")
	flags.BoolVar(&r.options.SkipSchemas, "skip-schemas", false, "leave the schema registry alone")
	flags.BoolVar(&r.options.OnlySchemas, "only-schemas", false, "restore the schema registry and nothing else")
	flags.BoolVar(&r.options.AllAccess, "all-access", false, "restore all users, ACLs and quotas, even if that changes who may use existing topics")
	flags.BoolVar(&r.DryRun, "dry-run", false, "show the plan and change nothing")
	flags.BoolVar(&r.Yes, "yes", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if cmd.Flags().Changed("topic") && len(r.options.Topics) == 0 {
			return cli.Usage("--topic is empty: want the name of a topic")
		}
		if err := r.parseFlags(); err != nil {
			return err
		}
		return r.withCluster(cmd.Context(), func(env *backup.Env) error { return r.run(cmd.Context(), env) })
	}
	return cmd
}

func (r *restorer) parseFlags() error {
	changesTopics := len(r.options.Topics) > 0 || r.options.Prefix != "" || r.options.Replication != 0 || len(r.settings) > 0
	if r.options.OnlySchemas && (changesTopics || r.options.SkipSchemas) {
		return cli.Usage("--only-schemas cannot be combined with --topic, --prefix, --replication, --set or --skip-schemas")
	}
	if r.options.AllAccess && (len(r.options.Topics) > 0 || r.options.Prefix != "" || r.options.OnlySchemas) {
		return cli.Usage("--all-access cannot be combined with --topic, --prefix or --only-schemas")
	}
	if r.options.Replication < 0 {
		return cli.Usage("--replication %d: want 1 or more", r.options.Replication)
	}
	// The "a" stands for a topic's name, since a prefix such as "" or "." is not a valid name by itself.
	if err := metadata.ValidateTopicName(r.options.Prefix + "a"); err != nil {
		return cli.Usage("--prefix %q: want letters, digits, '.', '_' and '-'", r.options.Prefix)
	}
	if r.bytesPerSecond > 0 {
		// Each partition sends a request before it waits, so large ones would exceed the rate in bursts.
		const requestsPerSecond = 32
		r.options.RequestBytes = int(min(int64(r.options.RequestBytes), r.bytesPerSecond/requestsPerSecond))
	}
	r.options.Settings = backup.Settings{}
	for _, setting := range r.settings {
		name, value, ok := strings.Cut(setting, "=")
		if !ok || name == "" || name == metadata.RestoreIDConfig || name == metadata.RestorePendingConfig {
			return cli.Usage("--set %s: want a topic setting as key=value, other than those of the restore itself", setting)
		}
		value, err := units.Expand(name, value)
		if err != nil {
			return cli.Usage("--set %v", err)
		}
		r.options.Settings[name] = backup.Text(value)
	}
	return nil
}

func (r *restorer) run(ctx context.Context, env *backup.Env) error {
	r.options.Principal = r.app.Principal(ctx)
	plan, err := backup.PlanRestore(env, r.options)
	if err != nil {
		return err
	}
	show := func() (err error) {
		if r.DryRun {
			err = r.app.Print(restoreResult{Plan: plan}, func(w io.Writer) { describeRestore(w, plan) })
		} else {
			w := tabwriter.NewWriter(r.app.Err, 0, 0, 2, ' ', 0)
			describeRestore(w, plan)
			err = w.Flush()
		}
		for _, warning := range plan.Summary {
			env.Warn(warning)
		}
		return err
	}
	if err := r.Run(ctx, r.app.In, r.app.Err, approval.Steps{Plan: show, Apply: plan.Apply}); err != nil || r.DryRun {
		return err
	}
	r.app.Progress("") // erases the progress line
	return r.app.Print(restoreResult{Applied: true, Plan: plan}, func(w io.Writer) {
		restored := plural.Count(len(plan.Topics), "topic")
		if plan.Schemas > 0 {
			restored += " and " + plural.Count(plan.Schemas, "schema")
		}
		fmt.Fprintf(w, "restored %s from backup %s\n", restored, plan.Backup.ID)
	})
}

func describeRestore(w io.Writer, plan *backup.RestorePlan) {
	actions := map[backup.TopicState]string{backup.TopicMissing: "create", backup.TopicPartial: "continue", backup.TopicRestored: "none, it is restored"}
	fmt.Fprintf(w, "Restore backup %s of cluster %s, as of %s:\n", plan.Backup.ID, plan.Backup.ClusterID, formatTime(plan.Backup.TimeMillis))
	if len(plan.Topics) > 0 {
		cli.Row(w, "TOPIC", "PARTITIONS", "REPLICATION", "SIZE", "ACTION")
	}
	for _, t := range plan.Topics {
		cli.Row(w, t.Name, t.Partitions, t.Replication, plural.Bytes(t.Bytes), actions[t.State])
	}
	fmt.Fprintf(w, "With %s, %s, %s, %s, %s and %s.\n", plural.Count(plan.Schemas, "schema"), plural.Count(plan.Groups, "group"),
		plural.Count(plan.Settings, "broker setting"), plural.Count(plan.Users, "credential"), plural.Count(plan.ACLs, "ACL"), plural.Count(plan.Quotas, "quota"))
	for _, effect := range plan.Access {
		fmt.Fprintf(w, "Access: %s.\n", terminal.Advice(w, effect.String()))
	}
}
