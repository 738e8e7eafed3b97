package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/unitflag"
	"github.com/pawlbroker/pawl/workloads/load"
)

// This file implements `pawl bench produce`, `consume` and `both`.

// benchCommands implements pawl bench.
type benchCommands struct {
	console *Console
	conn    *Connection
}

func (bc benchCommands) command(connFlags *connectionFlags) *cobra.Command {
	cmd := &cobra.Command{
		Use: "bench", Short: "Benchmark a cluster, or run the benchmark suite",
		Example: `  pawl bench produce --record-size 100 --duration 10s
  pawl bench both --driver raw --connections 4 --partitions 8
  pawl bench table`,
	}
	RequireSubcommand(cmd)
	cmd.AddCommand(
		bc.benchPhasesCommand(connFlags, "produce", "Benchmark producing", []string{"produce"}),
		bc.benchPhasesCommand(connFlags, "consume", "Benchmark consuming an existing topic", []string{"consume"}),
		bc.benchPhasesCommand(connFlags, "both", "Benchmark producing, then consuming", []string{"produce", "consume"}),
		bc.benchTxn(connFlags),
		benchTable(bc.console),
	)
	return cmd
}

// benchFlags are the flags of the three commands. In load.Config, Count is --records, the total to produce or
// consume, and Records is --batch, the number of records in one batch of the raw driver.
type benchFlags struct {
	load.Config
	acks, driver   string
	recordInterval time.Duration // --one-at-a-time
}

// benchResult is the result of one phase of a benchmark.
type benchResult struct {
	Phase             string  `json:"what"`
	Driver            string  `json:"driver"`
	MBPerSecond       float64 `json:"mb_per_second"`
	RecordsPerSecond  float64 `json:"records_per_second"`
	RequestsPerSecond float64 `json:"requests_per_second"`
	load.Result
}

// benchPhasesCommand returns a command that runs the given phases, each "produce" or "consume", in order.
func (bc benchCommands) benchPhasesCommand(connFlags *connectionFlags, name, short string, phases []string) *cobra.Command {
	var f benchFlags
	cmd := &cobra.Command{
		Use: name, Short: short, Args: Positional(),
		Long: short + `.

The franz driver measures through the franz-go client. The raw driver sends
pre-encoded batches, so that the broker is the bottleneck.`,
		Example: "  pawl bench " + name + " --record-size 100 --records 1000000 --partitions 8",
		RunE: func(cmd *cobra.Command, _ []string) error {
			var err error
			if f.Acks, err = parseAcks(f.acks); err != nil {
				return err
			}
			if f.driver != "franz" && f.driver != "raw" {
				return Usage("--driver %s: want franz or raw", f.driver)
			}
			if f.Config.Count > 0 {
				if f.driver == "raw" && f.Records < 1 {
					return Usage("--batch %d: want at least 1", f.Records)
				}
				f.Duration = 0
			}
			if f.TLS, f.SASL, err = bc.conn.config.credentials(); err != nil {
				return err
			}
			return bc.runBench(cmd.Context(), f, phases)
		},
	}
	connFlags.addTo(cmd)
	flags := cmd.Flags()
	flags.StringVar(&f.driver, "driver", "franz", "franz or raw")
	flags.StringVar(&f.Topic, "topic", "pawl-bench", "topic; created if it does not exist")
	flags.IntVar(&f.Partitions, "partitions", 1, "partition count of the topic")
	flags.IntVar(&f.Replication, "replication", 1, "replication factor of the topic")
	flags.IntVar(&f.RecordSize, "record-size", 100, "size of each record's value, in bytes")
	unitflag.AcceptSize(flags.Lookup("record-size"))
	flags.Int64Var(&f.Count, "records", 0, "number of records (default run for --duration)")
	flags.DurationVar(&f.Duration, "duration", 5*time.Second, "measurement time")
	flags.DurationVar(&f.Warmup, "warmup", time.Second, "warm-up time; ignored with --records")
	flags.StringVar(&f.acks, "acks", "all", "0, 1 or all")
	flags.IntVar(&f.Connections, "connections", 4, "raw: connections")
	flags.IntVar(&f.Depth, "depth", 1, "raw: in-flight requests per connection")
	flags.IntVar(&f.Records, "batch", 1000, "raw: records per batch")
	flags.DurationVar(&f.recordInterval, "one-at-a-time", 0, "franz: produce one record at this interval, to measure latency")
	return cmd
}

func (bc benchCommands) runBench(ctx context.Context, f benchFlags, phases []string) error {
	// Only the address of a responsive broker is needed; the drivers open their own connections.
	client, seed, err := bc.conn.bootstrap(ctx)
	if err != nil {
		return err
	}
	client.Close()
	f.Brokers = []string{seed}
	if err := bc.ensureBenchTopic(ctx, f); err != nil {
		return err
	}
	results := []benchResult{}
	for _, phase := range phases {
		r, err := f.run(ctx, phase, bc.conn)
		if err != nil {
			if errors.Is(err, load.ErrConfig) {
				return Usage("%v", err)
			}
			return bc.conn.explain(err, f.Topic)
		}
		results = append(results, benchResult{phase, f.driver, r.MBPerSecond(), r.RecordsPerSecond(), r.RequestsPerSecond(), r})
	}
	return bc.console.Print(results, func(w io.Writer) {
		Row(w, "", "MB/s", "records/s", "requests/s", "p50", "p99", "max")
		for _, r := range results {
			latency := r.Latency
			Row(w, r.Phase, fmt.Sprintf("%.1f", r.MBPerSecond), fmt.Sprintf("%.0f", r.RecordsPerSecond),
				orDash(r.Requests > 0, fmt.Sprintf("%.0f", r.RequestsPerSecond)),
				formatLatency(latency, latency.P50), formatLatency(latency, latency.P99), formatLatency(latency, latency.Max))
		}
	})
}

// orDash returns text, or a dash if the driver did not measure the value.
func orDash(known bool, text string) string {
	if !known {
		return "-"
	}
	return text
}

func formatLatency(l load.Latency, value time.Duration) string {
	return orDash(l.Samples > 0, value.Round(time.Microsecond).String())
}

// ensureBenchTopic creates the topic if there is none.
func (bc benchCommands) ensureBenchTopic(ctx context.Context, f benchFlags) error {
	if f.driver == "raw" {
		ctx, cancel := context.WithTimeout(ctx, bc.conn.timeout.Duration)
		defer cancel()
		return bc.conn.explain(load.CreateTopic(ctx, f.Config), f.Topic)
	}
	return bc.conn.WithAdmin(ctx, f.Topic, func(ctx context.Context, admin *kadm.Client) error {
		created, err := admin.CreateTopic(ctx, int32(f.Partitions), int16(f.Replication), nil, f.Topic)
		// The broker limits the partitions that one request may create.
		if errors.Is(err, kerr.PolicyViolation) {
			return load.CreateTopic(ctx, f.Config) // which adds the partitions in steps
		}
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return WithMessage(err, created.ErrMessage)
		}
		return nil
	})
}

// run runs one phase, "produce" or "consume", with the selected driver.
func (f benchFlags) run(ctx context.Context, phase string, conn *Connection) (load.Result, error) {
	cfg := f.Config
	if f.driver == "raw" {
		if cfg.Count > 0 {
			// The raw driver counts batches, of cfg.Records records each.
			cfg.Count = (cfg.Count + int64(cfg.Records) - 1) / int64(cfg.Records)
		}
		if phase == "produce" {
			return load.Produce(ctx, cfg)
		}
		return load.Fetch(ctx, cfg)
	}
	opts, err := conn.dialOptions(false) // do not abort requests to a hung broker
	if err != nil {
		return load.Result{}, err
	}
	switch {
	case phase == "consume":
		return load.FranzConsume(ctx, cfg, opts...)
	case f.recordInterval > 0:
		return load.FranzLatency(ctx, cfg, f.recordInterval, opts...)
	}
	return load.FranzProduce(ctx, cfg, opts...)
}
