package backupcmd

import (
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/backup"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/profile"
	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/plural"
)

func listCommand(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "list --from URL", Short: "List the complete backups, oldest first",
		Long:    "List the complete backups, oldest first. It needs no cluster. Exits with 1 if a manifest is unreadable.",
		Example: "  pawl backup list --from s3://backups/prod",
	}
	o := newOperation(a, cmd, "from")
	cmd.Args = rejectClusterFlags
	cmd.Annotations = map[string]string{profile.OnlyByFlag: "true"}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var list []backup.Summary
		err := o.withStore(cmd.Context(), func(env *backup.Env) (err error) {
			list, err = backup.List(env)
			return err
		})
		if err != nil {
			return err
		}
		var errs []error
		for _, s := range list {
			if s.Error != "" {
				errs = append(errs, errors.New(s.Error))
			}
		}
		return errors.Join(append(errs, a.Print(list, func(w io.Writer) { printSummaries(w, list) }))...)
	}
	return cmd
}

func printSummaries(w io.Writer, list []backup.Summary) {
	cli.Row(w, "ID", "TIME", "TOPICS", "PARTITIONS", "GROUPS", "SIZE", "SCHEMAS")
	for _, s := range list {
		if s.Error != "" {
			cli.Row(w, s.ID, "unreadable", "-", "-", "-", "-", "-")
		} else {
			cli.Row(w, s.ID, formatTime(s.TimeMillis), s.Topics, s.Partitions, s.Groups, plural.Bytes(s.Bytes), s.Schemas)
		}
	}
}

func verifyCommand(a *cli.App) *cobra.Command {
	var id string
	cmd := &cobra.Command{
		Use: "verify --from URL", Short: "Read and check every byte of the backups",
		Long: `Read every object of the backups, compare its checksum, and decode its records and schemas. It needs no cluster.
Exits with 1 if an object is missing, truncated or changed.`,
		Example: `  pawl backup verify --from s3://backups/prod
  pawl backup verify --from s3://backups/prod --id 00000042-9f3a1c7e`,
	}
	o := newOperation(a, cmd, "from")
	cmd.Args = rejectClusterFlags
	cmd.Annotations = map[string]string{profile.OnlyByFlag: "true"}
	o.addRateFlag(cmd)
	cmd.Flags().StringVar(&id, "id", "", "the backup to verify (default all)")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		var results []backup.Verified
		err := o.withStore(cmd.Context(), func(env *backup.Env) (err error) {
			results, err = backup.Verify(env, id)
			return err
		})
		if err != nil {
			return err
		}
		return errors.Join(corruptionError(results, id == ""), a.Print(results, func(w io.Writer) { printVerified(w, results) }))
	}
	return cmd
}

// corruptionError says what to do about the damaged backups, or is nil if there are none. all is false with --id.
func corruptionError(results []backup.Verified, all bool) error {
	var manifests []string
	for _, r := range results {
		if len(r.Problems) > 0 {
			manifests = append(manifests, objstore.BackupPrefix+r.ID)
		}
	}
	if len(manifests) == 0 {
		return nil
	}
	advice := "make an intact one with pawl backup create --full"
	if !all {
		advice = "pawl backup verify without --id checks the others"
	} else if len(results[len(results)-1].Problems) == 0 {
		advice = "the newest is intact; to remove the damaged ones, delete from the store: " + strings.Join(manifests, " ")
	}
	return fmt.Errorf("%s cannot be restored whole; %s", plural.Count(len(manifests), "backup"), advice)
}

func printVerified(w io.Writer, results []backup.Verified) {
	for _, r := range results {
		if len(r.Problems) == 0 {
			fmt.Fprintf(w, "backup %s: intact, %s\n", r.ID, plural.Bytes(r.Bytes))
		}
		for _, problem := range r.Problems {
			fmt.Fprintf(w, "backup %s: %s\n", r.ID, problem)
		}
	}
}
