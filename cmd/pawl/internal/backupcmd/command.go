// Package backupcmd implements `pawl backup`. Package backup does the work.
package backupcmd

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/unitflag"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/wsl"
	"github.com/pawlbroker/pawl/internal/objstore"
)

const urlHelp = "s3://bucket/prefix, azblob://account/container/prefix or file:///path"

// Command is `pawl backup`.
func Command(a *cli.App) *cobra.Command {
	cmd := &cobra.Command{
		Use: "backup", Short: "Back up a running cluster, and restore it",
		Example: `  pawl backup create --to s3://backups/prod
  pawl backup verify --from s3://backups/prod
  pawl backup restore --from s3://backups/prod`,
	}
	cli.RequireSubcommand(cmd)
	a.ClientFlags(cmd)
	cmd.AddCommand(createCommand(a), listCommand(a), verifyCommand(a), restoreCommand(a))
	return cmd
}

// operation holds the flags that the subcommands share.
type operation struct {
	app            *cli.App
	urlFlag        string // the name of the flag
	urlText        string
	url            objstore.URL
	bytesPerSecond int64
	retryFor       time.Duration
	timeout        time.Duration // of a request to a broker
	// topicOperations and groupOperations list the ACL operations that the command needs.
	topicOperations, groupOperations string
}

// newOperation adds the shared flags to cmd, and makes it check them before it runs.
func newOperation(a *cli.App, cmd *cobra.Command, urlFlag string) *operation {
	o := &operation{app: a, urlFlag: urlFlag}
	cmd.Args = cli.Positional()
	cmd.Flags().StringVar(&o.urlText, urlFlag, "", "location of the backups: "+urlHelp)
	cmd.Flags().DurationVar(&o.retryFor, "retry-for", time.Minute, "how long to retry while the store or a partition is unavailable")
	cmd.PreRunE = func(*cobra.Command, []string) error {
		o.timeout, _ = cmd.Flags().GetDuration("timeout") // App.ClientFlags has defined it
		return o.check()
	}
	return o
}

func (o *operation) addRateFlag(cmd *cobra.Command) {
	cmd.Flags().Int64Var(&o.bytesPerSecond, "rate", 0, "limit in bytes of records per second (default none)")
	unitflag.AcceptSize(cmd.Flags().Lookup("rate"))
}

// rejectClusterFlags is the check of the arguments of a command that contacts no cluster.
func rejectClusterFlags(cmd *cobra.Command, args []string) error {
	for _, name := range []string{"brokers", "timeout", "property", "command-config", "profile"} {
		if cmd.Flags().Changed(name) {
			return cli.Usage("--%s does not apply, since the command contacts no cluster", name)
		}
	}
	return cli.Positional()(cmd, args)
}

func (o *operation) check() (err error) {
	switch {
	case o.urlText == "":
		return cli.Usage("--%s is missing: want %s", o.urlFlag, urlHelp)
	case o.bytesPerSecond < 0:
		return cli.Usage("--rate %d: want bytes per second, or 0 for no limit", o.bytesPerSecond)
	case o.retryFor < 0:
		return cli.Usage("--retry-for %v: want a duration such as 5m", o.retryFor)
	}
	if o.url, err = objstore.ParseURL(o.urlText); err != nil {
		return cli.Usage("--%s: %v", o.urlFlag, err)
	}
	if o.url.Dir != "" {
		return wsl.Require("a file URL")
	}
	return nil
}

func formatTime(millis int64) string { return time.UnixMilli(millis).UTC().Format(time.RFC3339) }
