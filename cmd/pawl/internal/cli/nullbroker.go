package cli

import (
	"fmt"
	"net/http"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/workloads/load/nullbroker"
)

// nullBrokerCommand is the hidden command that runs the null broker: a minimal Kafka-protocol server that pawl
// bench uses as its baseline.
func nullBrokerCommand(console *Console) *cobra.Command {
	var listen, mode, httpAddr string
	var cfg nullbroker.Config
	cmd := &cobra.Command{
		Use: "null-broker", Short: "Serve the null broker that pawl bench compares with", Hidden: true,
		Example: "  pawl null-broker --mode fsync --dir /tmp/null --listen 127.0.0.1:9192", Args: Positional(),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if cfg.Mode, err = nullbroker.ParseMode(mode); err != nil {
				return Usage("--mode: %v", err)
			}
			if len(cfg.Cluster) > 0 && (cfg.Self < 0 || cfg.Self >= len(cfg.Cluster)) {
				return Usage("--self %d: --cluster lists %d brokers", cfg.Self, len(cfg.Cluster))
			}
			b, err := nullbroker.Start(listen, cfg)
			if err != nil {
				return err
			}
			defer b.Close()
			if httpAddr != "" {
				server := &http.Server{Addr: httpAddr, Handler: b}
				go server.ListenAndServe() // ends with Close
				defer server.Close()
			}
			fmt.Fprintln(console.Err, "ready", b.Addr())
			<-cmd.Context().Done()
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&listen, "listen", "127.0.0.1:9192", "client listener, host:port")
	flags.StringVar(&mode, "mode", string(nullbroker.Fsync), fmt.Sprintf("work done per request: %v", nullbroker.Modes))
	flags.StringVar(&cfg.Dir, "dir", "", "data directory; it must exist")
	flags.IntVar(&cfg.Partitions, "partitions", 1, "partition count of auto-created topics")
	flags.StringSliceVar(&cfg.Cluster, "cluster", nil, "addresses of all brokers; each replicates its writes to the others")
	flags.IntVar(&cfg.Self, "self", 0, "index of this broker in --cluster, from 0")
	flags.StringVar(&httpAddr, "http", "", "serve /metrics here, host:port")
	return cmd
}
