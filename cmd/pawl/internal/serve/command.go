package serve

import (
	"errors"
	"io"
	"log/slog"
	"os"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/config"
	"github.com/pawlbroker/pawl/broker/server/config/brokerconfig"
	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cgroup"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/internal/sys/memory"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// Command is `pawl serve`.
func Command(a *cli.App) *cobra.Command {
	var flags config.Flags
	var format string
	var checkOnly, upgrade bool
	cmd := &cobra.Command{
		Use:   "serve",
		Short: "Run a broker",
		Long: `Run a broker in the foreground. It formats its data directories on first start, prints "ready" once it accepts requests, and
shuts down cleanly on SIGTERM.

Configuration keys have Kafka's names (docs/reference/configuration.md). In order of precedence: flags, --set, the environment
(PAWL_FOO_BAR or KAFKA_FOO_BAR for foo.bar), the --config file, defaults.`,
		Example: `  pawl serve
  pawl serve --data-dir /var/lib/pawl --listen 0.0.0.0:9092 --advertise broker1.example.com:9092
  pawl serve --config server.properties --set num.partitions=8
  pawl serve --config server.properties --check
  pawl serve --node-id 2 --listen 10.0.0.2:9092 --controllers 1@10.0.0.1:9093,2@10.0.0.2:9093,3@10.0.0.3:9093`,
		Args: cli.Positional(),
		RunE: func(cmd *cobra.Command, _ []string) error {
			terminal.SurviveBrokenPipes()
			out, err := newOutput(a.Out, a.Err, format)
			if err != nil {
				return err
			}
			defer out.flush()
			log := out.log
			ctx, stop := handleHangup(cmd.Context(), log)
			defer stop()
			if flags.MemoryLimitBytes, err = cgroup.MemoryLimit(os.DirFS("/")); err != nil {
				log.Warn("cannot read the cgroup memory limit; set GOMEMLIMIT and pawl.memory.max if there is one", slog.Any("err", err))
			}
			memory.SetLimit(flags.MemoryLimitBytes)
			cfg, err := flags.Load(os.Environ())
			if err != nil {
				return cli.Usage("%v", err)
			}
			opts, err := newOptions(cfg)
			if err != nil {
				return cli.Usage("%v", err)
			}
			opts.cgroupLimitBytes, opts.broker.Node.Upgrade = flags.MemoryLimitBytes, upgrade
			if !checkOnly {
				log.Info("starting", slog.String("version", cli.BuildVersion().String()))
			}
			for _, w := range cfg.Warnings {
				log.Warn(w)
			}
			switch {
			case checkOnly:
				return check(opts, out.stdout, log)
			case isHeld(opts):
				return hold(ctx, opts, log)
			}
			err = run(ctx, opts, out.stdout, log)
			if err == nil {
				linger()
			}
			for _, needsOperator := range []error{broker.ErrMetadataLogElsewhere, host.ErrDirectoryList, broker.ErrMissingAuthorizer, metadata.ErrNeedsMigration} {
				if errors.Is(err, needsOperator) {
					return cli.Usage("%v", err)
				}
			}
			return err
		},
	}
	flags.Register(cmd.Flags())
	cmd.Flags().StringVar(&format, "log", "text", "log format: text or json")
	cmd.Flags().BoolVar(&checkOnly, "check", false, "only check the settings and their security files, and exit with 2 if they are invalid; safe beside a running node")
	cmd.Flags().BoolVar(&upgrade, "upgrade", false, "migrate a cluster that is too old for a rolling upgrade; stop all its nodes and take a cold backup first")
	return cmd
}

func newOptions(c config.Serve) (options, error) {
	b, err := brokerconfig.From(c)
	b.Version = cli.BuildVersion().String()
	return options{broker: b, httpAddr: c.HTTP, httpFallback: c.HTTPFallback, registryAddr: c.Registry, proxyAddr: c.Proxy, admin: c.HTTPServer}, err
}

// newLogger writes lines of the given format.
func newLogger(w io.Writer, format string) (*slog.Logger, error) {
	switch format {
	case "text":
		return slog.New(slog.NewTextHandler(w, nil)), nil
	case "json":
		return slog.New(slog.NewJSONHandler(w, nil)), nil
	}
	return nil, cli.Usage("--log %s: want text or json", format)
}
