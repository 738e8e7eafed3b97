package cli

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/txnbench"
	"github.com/pawlbroker/pawl/internal/plural"
)

const maxBenchProducers = 1000

func (bc benchCommands) benchTxn(connFlags *connectionFlags) *cobra.Command {
	cfg := txnbench.Config{Connect: bc.conn.connect}
	var replication int16
	cmd := &cobra.Command{
		Use: "txn", Short: "Measure transactions", Args: Positional(),
		Long: `Measure transactions on a temporary topic: small transactions per second (one 100-byte record to
each partition), the time from a commit until a read_committed consumer has the records, and the
throughput of 1 KiB records with a commit every 100 ms beside that of an idempotent producer.`,
		Example: "  pawl bench txn --replication 3 --duration 10s",
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case cfg.Partitions < 1 || replication < 1:
				return Usage("--partitions and --replication must be 1 or more")
			case cfg.Producers < 1 || cfg.Producers > maxBenchProducers:
				return Usage("--producers %d: want 1 to %d", cfg.Producers, maxBenchProducers)
			case cfg.Duration <= 0 || cfg.Warmup < 0:
				return Usage("--duration must be positive, and --warmup must not be negative")
			}
			r, err := runBenchTxn(cmd.Context(), bc.conn, cfg, replication)
			if err != nil {
				return err
			}
			return bc.console.Print(r, func(w io.Writer) {
				fmt.Fprintf(w, "small transactions, 1 producer\t%.0f/s\n", r.SerialPerSecond)
				fmt.Fprintf(w, "small transactions, %s\t%.0f/s\n", plural.Count(int64(cfg.Producers), "producer"), r.ConcurrentPerSecond)
				fmt.Fprintf(w, "commit to visibility\tp50 %v, p99 %v\n", r.VisibilityP50.Round(time.Microsecond), r.VisibilityP99.Round(time.Microsecond))
				fmt.Fprintf(w, "idempotent producer\t%.1f MB/s\n", r.IdempotentMBPerSecond)
				fmt.Fprintf(w, "100 ms transactions\t%.1f MB/s\n", r.TransactionalMBPerSecond)
			})
		},
	}
	connFlags.addTo(cmd)
	flags := cmd.Flags()
	flags.Int32Var(&cfg.Partitions, "partitions", 2, "partitions of the topic")
	flags.Int16Var(&replication, "replication", 1, "replicas of the topic")
	flags.IntVar(&cfg.Producers, "producers", 16, "concurrent producers of small transactions")
	flags.DurationVar(&cfg.Duration, "duration", 3*time.Second, "length of each of the five measurements")
	flags.DurationVar(&cfg.Warmup, "warmup", time.Second, "warm-up before each measurement")
	return cmd
}

func runBenchTxn(ctx context.Context, conn *Connection, cfg txnbench.Config, replication int16) (txnbench.Result, error) {
	cfg.Topic = "pawl-bench-txn-" + rand.Text()[:8]
	err := conn.WithAdmin(ctx, cfg.Topic, func(ctx context.Context, admin *kadm.Client) error {
		if created, err := admin.CreateTopic(ctx, cfg.Partitions, replication, nil, cfg.Topic); err != nil {
			return WithMessage(err, created.ErrMessage)
		}
		return nil
	})
	if err != nil {
		return txnbench.Result{}, err
	}
	// A producer retries forever, so each of the five measurements gets the timeout.
	runCtx, cancel := context.WithTimeout(ctx, 5*(cfg.Warmup+cfg.Duration+conn.timeout.Duration))
	defer cancel()
	result, err := txnbench.Run(runCtx, cfg)
	deleteErr := conn.WithAdmin(context.WithoutCancel(ctx), cfg.Topic, func(ctx context.Context, admin *kadm.Client) error {
		_, err := admin.DeleteTopic(ctx, cfg.Topic)
		return err
	})
	return result, cmp.Or(conn.explain(err, cfg.Topic), deleteErr)
}
