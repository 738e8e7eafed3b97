package dev

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/control"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
	"github.com/pawlbroker/pawl/workloads/chaos/localcluster"
)

// runControlled is `pawl dev --control`. Its nodes run in this process, so that none can outlive it.
func runControlled(a *cli.App, cmd *cobra.Command, cfg localcluster.Config, asJSON bool) error {
	for _, name := range []string{"listen", "data-dir", "secure", "verbose", "chaos", "seed", "chaos-interval"} {
		if cmd.Flags().Changed(name) {
			return cli.Usage("--control excludes --%s: it runs a temporary PLAINTEXT cluster on free loopback ports, and takes --nodes, --set, --json and --watch-stdin", name)
		}
	}
	if err := cfg.Validate(); err != nil {
		return cli.Usage("%v", err)
	}
	ctx, stop := terminal.UntilHangup(cmd.Context())
	defer stop()
	dir, err := os.MkdirTemp("", "pawl-dev")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	s, err := control.Start(ctx, cfg, dir)
	if err != nil && ctx.Err() != nil {
		return fmt.Errorf("stopped before the cluster was ready: %w", context.Cause(ctx))
	}
	if err != nil {
		return err
	}
	if asJSON {
		err = json.NewEncoder(a.Out).Encode(s)
	} else {
		_, err = fmt.Fprintf(a.Out, "ready: connect to %[1]s\nexport PAWL_BROKERS=%[1]s PAWL_REGISTRY=%s KAFKA_REST_URL=%s PAWL_COMMAND_CONFIG=\nexport PAWL_CONTROL=%s PAWL_CONTROL_TOKEN=%s\n",
			strings.Join(s.Brokers, ","), s.RegistryURL, s.ProxyURL, s.URL, s.Token)
	}
	if err == nil {
		<-ctx.Done()
	}
	return errors.Join(err, s.Close())
}
