package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"time"

	"github.com/spf13/cobra"

	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/sim/cli/internal/loadshape"
	"github.com/pawlbroker/pawl/sim/internal/evaluation"
)

// This file implements pawlsim predict, which measures how well the broker's predictors (broker/monitor/predict) warn
// of gradual failures.
//
// A scenario, drawn from a seed, is some days of load on a cluster with at most one such failure. Running it
// yields a trace, the telemetry that the predictors see. The command chooses warning thresholds on the traces
// of one range of seeds (tuning), and scores them on a separate range (reporting), so that the score does not
// come from the data that the thresholds were fitted to.

// predictBackend is a way to turn a scenario into a trace, with its default flags.
type predictBackend struct {
	run                    func(*evaluation.Scenario) (*evaluation.Trace, error)
	minute                 time.Duration // simulated time that stands for one minute of a scenario
	days                   int           // default length of a scenario
	tuneSeeds, reportSeeds string        // default seed ranges for tuning and for reporting
}

// predictBackends holds the values of --backend. "cluster" simulates the brokers, and "model" only computes
// their telemetry, which is much faster.
var predictBackends = map[string]predictBackend{
	"cluster": {evaluation.RunCluster, evaluation.ClusterMinute, 1, "1-21", "10001-10056"},
	"model":   {evaluation.RunModel, time.Minute, 7, "1-280", "10001-10700"},
}

type predictOptions struct {
	backend, tuneSeeds, reportSeeds, load string
	days                                  int
	asJSON                                bool
}

func predictCommand() *cobra.Command {
	var o predictOptions
	cmd := &cobra.Command{
		Use:   "predict",
		Short: "Evaluate failure prediction against fixed thresholds",
		Long: "Run simulated gradual failures among benign events. Tune the predictors and a fixed-threshold\n" +
			"baseline on one range of seeds, and report on another. The defaults take a few minutes.",
		Example: "  pawlsim predict --backend model --load requests.csv",
		Args:    noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			result, err := o.evaluate(cmd.ErrOrStderr())
			if err != nil {
				return err
			}
			if o.asJSON {
				return json.NewEncoder(cmd.OutOrStdout()).Encode(result)
			}
			return result.print(cmd.OutOrStdout())
		},
	}
	f := cmd.Flags()
	f.StringVar(&o.backend, "backend", "cluster", "cluster (simulated brokers, a minute per second) or model (computed telemetry, much faster)")
	f.StringVar(&o.tuneSeeds, "tune-seeds", "", "seeds that select the thresholds, as A-B; the default depends on the backend")
	f.StringVar(&o.reportSeeds, "seeds", "", "seeds to report on, as A-B; the default depends on the backend")
	f.IntVar(&o.days, "days", 0, "length of a scenario, up to 60; 0 is 1 for the cluster and 7 for the model")
	f.StringVar(&o.load, "load", "", "CSV file of timestamp,value rows to use as the load shape")
	f.BoolVar(&o.asJSON, "json", false, "print JSON")
	return cmd
}

// validate fills in the backend's defaults and returns the seed ranges.
func (o *predictOptions) validate() (tune, report seedRange, err error) {
	b, ok := predictBackends[o.backend]
	if !ok {
		return tune, report, fmt.Errorf("%w: --backend %q: want cluster or model", errUsage, o.backend)
	}
	o.days = cmp.Or(o.days, b.days)
	o.tuneSeeds = cmp.Or(o.tuneSeeds, b.tuneSeeds)
	o.reportSeeds = cmp.Or(o.reportSeeds, b.reportSeeds)

	// Consecutive seeds cycle through the predict.Kinds kinds of fault and a scenario without one.
	// The range is inclusive, so this requires one full cycle.
	tune, err = parseSeeds(o.tuneSeeds)
	if err != nil || tune.to-tune.from < uint64(predict.Kinds) {
		return tune, report, fmt.Errorf("%w: --tune-seeds %q: want A-B with at least %d seeds, to cover every fault",
			errUsage, o.tuneSeeds, predict.Kinds+1)
	}
	report, err = parseSeeds(o.reportSeeds)
	if err != nil {
		return tune, report, err
	}
	switch {
	case o.days < 1 || o.days > 60:
		err = fmt.Errorf("%w: --days %d: want 1 to 60", errUsage, o.days)
	case tune.from <= report.to && report.from <= tune.to:
		err = fmt.Errorf("%w: --seeds %s overlaps --tune-seeds %s", errUsage, o.reportSeeds, o.tuneSeeds)
	}
	return tune, report, err
}

// evaluate selects the predictors' thresholds on the tuning seeds, and measures them on the
// reporting seeds.
func (o *predictOptions) evaluate(progress io.Writer) (*predictResult, error) {
	tune, reported, err := o.validate()
	if err != nil {
		return nil, err
	}
	shape, err := readLoadShape(o.load)
	if err != nil {
		return nil, fmt.Errorf("%w: --load %s: %w", errUsage, o.load, err)
	}
	// runSeeds runs the scenario of every seed in r, and passes its trace to add.
	runSeeds := func(phase string, r seedRange, add func(*evaluation.Trace)) error {
		fmt.Fprintf(progress, "%s on seeds %d-%d\n", phase, r.from, r.to)
		for seed := r.from; ; seed++ {
			trace, err := predictBackends[o.backend].run(evaluation.NewScenario(seed, o.days, shape))
			if err != nil {
				return fmt.Errorf("seed %d: %w", seed, err)
			}
			add(trace)
			if seed == r.to {
				return nil
			}
		}
	}
	var tuner evaluation.Tuner
	if err := runSeeds("tuning", tune, tuner.Add); err != nil {
		return nil, err
	}
	report := tuner.NewReport()
	if err := runSeeds("reporting", reported, report.Add); err != nil {
		return nil, err
	}
	return newPredictResult(o, report), nil
}

func readLoadShape(path string) ([]int64, error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return loadshape.Read(file)
}
