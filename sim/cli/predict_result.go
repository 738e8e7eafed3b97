package cli

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/pawlbroker/pawl/broker/monitor/predict"
	"github.com/pawlbroker/pawl/sim/internal/evaluation"
)

// This file formats the result of pawlsim predict. That command simulates scenarios with gradual failures,
// and scores three methods of warning about them:
//
//   - shipped: the broker's predictors with their default thresholds.
//   - tuned: the same predictors with thresholds that were selected on other seeds.
//   - fixed: thresholds on raw metrics, selected in the same way, for comparison.

// predictResult is the output of `pawlsim predict`. Times and rates are in the time of the scenario. The
// cluster backend runs a scenario compressed, with one second on the nodes' clocks for each of its minutes.
type predictResult struct {
	Backend           string       `json:"backend"`
	TuneSeeds         string       `json:"tune_seeds"`
	Seeds             string       `json:"seeds"`
	Load              string       `json:"load,omitempty"`
	NodeDays          float64      `json:"node_days"`           // observed time, summed over the nodes
	SimulatedNodeDays float64      `json:"simulated_node_days"` // NodeDays by the nodes' clocks
	Rows              []predictRow `json:"rows"`
	BenignSlowDisks   int64        `json:"benign_disk_slow_alerts"` // alerts about disk slowdowns that were only temporary
}

// predictRow is the score of one prediction method on one kind of failure. The lead time is how
// long before the failure the warning came.
type predictRow struct {
	Kind        string             `json:"kind"`
	Method      string             `json:"method"`
	Threshold   *predict.Threshold `json:"threshold,omitempty"` // nil in the totals of kind "all"
	Failures    int64              `json:"failures"`
	Predicted   int64              `json:"predicted"` // failures with a timely warning
	FalseAlarms int64              `json:"false_alarms"`
	Precision   *float64           `json:"precision"` // nil if undefined
	Recall      *float64           `json:"recall"`
	PerNodeDay  float64            `json:"false_alarms_per_node_day"`
	MedianLead  int64              `json:"lead_minutes_p50"`
	ShortLead   int64              `json:"lead_minutes_p10"`
}

// newPredictResult returns a row for each kind of failure and prediction method, followed by each
// method's totals.
func newPredictResult(o *predictOptions, report *evaluation.Report) *predictResult {
	r := &predictResult{
		Backend:   o.backend,
		TuneSeeds: o.tuneSeeds,
		Seeds:     o.reportSeeds,
		Load:      o.load,
		NodeDays:  float64(report.NodeMinutes) / evaluation.Day,
	}
	r.SimulatedNodeDays = r.NodeDays * predictBackends[o.backend].minute.Minutes()
	r.BenignSlowDisks = report.BenignSlowDisks
	var totals [evaluation.Methods]evaluation.Tally
	for kind := range predict.Kinds {
		for method := range evaluation.Methods {
			r.add(kind.String(), method, &report.Thresholds[method][kind], report.Tallies[method][kind])
			totals[method].Merge(report.Tallies[method][kind])
		}
	}
	for method := range evaluation.Methods {
		r.add("all", method, nil, totals[method])
	}
	return r
}

// add appends the row for one kind of failure and one method, whose counts are t.
func (r *predictResult) add(kind string, method evaluation.Method, threshold *predict.Threshold, t evaluation.Tally) {
	shareOf := func(total int64) *float64 {
		if total == 0 {
			return nil
		}
		share := float64(t.Predicted()) / float64(total)
		return &share
	}
	r.Rows = append(r.Rows, predictRow{
		Kind:        kind,
		Method:      method.String(),
		Threshold:   threshold,
		Failures:    t.Failures,
		Predicted:   t.Predicted(),
		FalseAlarms: t.FalseAlarms,
		Precision:   shareOf(t.Predicted() + t.FalseAlarms),
		Recall:      shareOf(t.Failures),
		PerNodeDay:  float64(t.FalseAlarms) / r.NodeDays,
		MedianLead:  t.Lead(50),
		ShortLead:   t.Lead(10),
	})
}

func (r *predictResult) print(out io.Writer) error {
	share := func(v *float64) string {
		if v == nil {
			return "-"
		}
		return fmt.Sprintf("%.3f", *v)
	}
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	fmt.Fprintf(w, "Simulated failures on the %s backend: %.1f node-days of scenario time (%.1f by the nodes' clocks).\n",
		r.Backend, r.NodeDays, r.SimulatedNodeDays)
	fmt.Fprintf(w, "A failure is predicted if a warning precedes it by %d minutes.\n", evaluation.MinLead)
	fmt.Fprintf(w, "shipped: default thresholds; tuned: tuned on seeds %s; fixed: raw metrics, tuned likewise.\n\n", r.TuneSeeds)
	fmt.Fprintln(w, "KIND\tMETHOD\tLEVEL/HOLD\tPREDICTED\tFALSE\tPRECISION\tRECALL\tFALSE/NODE-DAY\tLEAD P50\tLEAD P10")
	for _, row := range r.Rows {
		threshold := "-"
		if t := row.Threshold; t != nil {
			// A time window is bad once its score reaches Level. The warning comes when the bad windows
			// outnumber the good ones by Hold.
			threshold = fmt.Sprintf("%d/%d", t.Level, t.Hold)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%d/%d\t%d\t%s\t%s\t%.4f\t%d min\t%d min\n", row.Kind, row.Method, threshold,
			row.Predicted, row.Failures, row.FalseAlarms, share(row.Precision), share(row.Recall), row.PerNodeDay, row.MedianLead, row.ShortLead)
	}
	fmt.Fprintf(w, "\ndisk-slow predicts nothing. It reported %d slowdowns that passed, %.4f per node-day.\n",
		r.BenignSlowDisks, float64(r.BenignSlowDisks)/r.NodeDays)
	return w.Flush()
}
