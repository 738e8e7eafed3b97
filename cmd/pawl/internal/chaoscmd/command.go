// Package chaoscmd implements `pawl chaos`, which tests a program under the faults of package faults.
//
// A run is one seed on a new cluster. It ends with the verdict ok, with a violation by the program, or with an
// error, which means that the program could not be tested.
package chaoscmd

import (
	"context"
	"errors"
	"strings"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/timeline"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
	"github.com/pawlbroker/pawl/workloads/chaos/faults"
)

const help = `Test a Kafka application in any language. pawl chaos starts a cluster with a schema registry and an HTTP proxy, runs
instances of PROGRAM, and feeds the input topics while it injects faults. PROGRAM must resume after each fault. At the
end, pawl chaos waits for PROGRAM to catch up, stops it, and compares the output topics with the input. An instance that
exits is restarted. A run ends early once a violation is certain, and a failed run keeps its directory.

With an empty --input, PROGRAM appends each acknowledged value as a line to $CHAOS_DIR/acknowledged, and those are
expected in the output.

For a PROGRAM that writes to a database, --sink prints the ids in it, and those are compared with the input.
--break and --restore make that database, or another dependency, fail.

--encode converts the input from JSON to Avro, Protobuf or JSON Schema, with a schema that --setup has registered.
--match json:FIELD decodes any value that names a registered schema.

PROGRAM and the shell commands get these environment variables:

  KAFKA_BOOTSTRAP_SERVERS, PAWL_BROKERS   the cluster, which is PLAINTEXT on 127.0.0.1
  SCHEMA_REGISTRY_URL, PAWL_REGISTRY      the schema registry
  KAFKA_REST_URL                          the HTTP proxy
  CHAOS_INPUT, CHAOS_OUTPUT               the topics, separated by commas
  CHAOS_DIR                               a new directory for each run; --check finds the input there, in input.jsonl
  CHAOS_INSTANCE                          1, 2, ... for PROGRAM; a restart keeps it, so it suits a transactional.id

The exit code is 0 if every run passes, 1 after a violation, and 2 after an error, such as a PROGRAM that does not
start, connect or fetch its input. After an interrupt it is 2, unless a violation was already final.`

// Command is `pawl chaos`.
func Command(a *cli.App) *cobra.Command {
	var o options
	cmd := &cobra.Command{
		Use:   "chaos [flags] -- PROGRAM [ARGS...]",
		Short: "Test an application under faults",
		Long:  help + "\n\nFaults: " + strings.Join(faults.Names(), ", ") + ".",
		Example: `  pawl chaos -- python3 relay.py
  pawl chaos --input orders --output invoices --match json:id --expect exactly-once -- java -jar billing.jar
  pawl chaos --input eu,us --output large --file orders.jsonl --filter 'grep large' -- ./filter.sh
  pawl chaos --setup 'pawl schema register input-value --file order.avsc' --encode --file orders.jsonl --match json:id -- ./relay
  pawl chaos --sink 'psql -Atc "select id from orders"' --setup 'psql -c "truncate orders"' -- python3 sink.py
  pawl chaos --sink ./ids.sh --break 'docker stop db' --restore 'docker start db' --aborted-input -- python3 sink.py
  pawl chaos --seeds 1-5 --check 'node check.js' --junit chaos.xml --out chaos.html -- node sink.js`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 || cmd.ArgsLenAtDash() != 0 {
				return cli.UsageAdvice("give the program after --, as in: pawl chaos -- python3 relay.py")
			}
			o.program = args
			if err := o.complete(); err != nil {
				return cli.Usage("%v", err)
			}
			ctx, stop := terminal.UntilHangup(cmd.Context())
			defer stop()
			return runSeeds(ctx, a, &o)
		},
	}
	o.register(cmd.Flags())
	return cmd
}

// runSeeds stops at the first run that does not pass.
func runSeeds(ctx context.Context, a *cli.App, o *options) error {
	var results []result
	for seed := o.seed; ; seed++ {
		// These reports reveal a bad path early, and remain if the command is killed.
		unfinished := result{Seed: seed, Verdict: verdictError, Summary: "the run has not finished"}
		unfinished.sections = []timeline.Section{{Heading: unfinished.headline()}}
		if err := writeReports(o, append(results, unfinished)); err != nil {
			return cli.Usage("%v", err)
		}
		res, err := runSeed(ctx, o, seed, a.Err, false)
		results = append(results, res)
		if err = errors.Join(err, res.print(a.Out, a.Err, o.json)); err != nil || seed == o.lastSeed {
			return errors.Join(err, writeReports(o, results))
		}
	}
}
