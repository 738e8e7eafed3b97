package incident

import (
	"encoding/json"
	"math"
	"strconv"
	"time"

	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/internal/exempt"
	"github.com/pawlbroker/pawl/sim/internal/extspec"
	"github.com/pawlbroker/pawl/sim/internal/measure"
)

// Unknown is the verdict of an incident that did not finish. The others are those of a run.
const Unknown = "unknown"

// Result is the result of one incident. The JSON names are a stable interface.
type Result struct {
	Name    string `json:"name"`
	Seed    uint64 `json:"seed"`
	Verdict string `json:"verdict"`
	// Problem explains any verdict but ok.
	Problem string `json:"problem,omitempty"`
	// Check names the check that has failed, if any.
	Check string `json:"check,omitempty"`
	// Unchecked says why parts of the run were not checked.
	Unchecked []string `json:"unchecked,omitempty"`
	// Shrunk is a smaller scenario that fails as this sequence does.
	Shrunk string `json:"shrunk,omitempty"`
	// Paired says that the figures were compared with those of another build.
	Paired bool `json:"paired,omitempty"`
	// Figures and Outcome are nil if the run could not be measured.
	Figures *Figures         `json:"figures,omitempty"`
	Outcome *measure.Outcome `json:"scenario,omitempty"`
	// Reported has the metrics of extensions.
	Reported []extspec.Metric `json:"reported,omitempty"`
	// Unmeasured names the times for which the run had no client. They are 0 in Figures.
	Unmeasured []string `json:"unmeasured,omitempty"`
	// Resumed is the longest outage among those partitions of a user's layout that resumed, if any did.
	Resumed *float64 `json:"resumed_s,omitempty"`
	// Stops lists the topics of a user's layout that stay stopped: by counting if possible, and otherwise in this run.
	Stops []string `json:"stops,omitempty"`
	// Nodes has the ids of two victims in a user's layout, which the name gives only by their roles.
	Nodes []int `json:"nodes,omitempty"`
	// Regression says how the figures are worse than the accepted ones.
	Regression string `json:"regression,omitempty"`
	// KnownIssue is the file that expects this verdict.
	KnownIssue string `json:"known_issue,omitempty"`

	incident Incident
	// resumed has, by column, the longest outage among the clients that are not stuck, if there are any.
	resumed map[int]float64
	// baseline has the other build's figures for a paired sequence.
	baseline *Figures
	// harms has what the run shows beyond the counted stops. It is nil unless a user's layout was measured.
	harms topicsByHarm
	// stopsUncompared says that topics stop, and that the accepted results do not say which may.
	stopsUncompared bool
}

// Figures is what an incident has cost, by column. Lower is better.
type Figures [len(columns)]float64

// The indexes of columns. The first four are the seconds for which the worst partition or application was stopped.
const (
	produceAll = iota
	produceOne
	consume
	transact
	stuck
	lost
	elections
	controllers
	repairs
)

// columns has the tolerance of each figure that has none of its own.
var columns = [...]struct {
	heading, key string
	tolerance    float64
}{
	produceAll:  {"acks=all", "produce_acks_all_s", 2},
	produceOne:  {"acks=1", "produce_acks_1_s", 2},
	consume:     {"consume", "consume_s", 2},
	transact:    {"transact", "transact_s", 3},
	stuck:       {"stuck", "stuck_partitions", 0},
	lost:        {"lost", "lost", 3},
	elections:   {"elections", "elections", 0},
	controllers: {"controllers", "controller_elections", 1},
	repairs:     {"repairs", "repairs", 0},
}

// endless is the length of an outage that had not ended with the load.
var endless = math.Inf(1)

const endlessText = "stuck"

// NewResult describes a run of the incident. m may be nil.
func (in Incident) NewResult(seed uint64, verdict, problem string, m *sim.Measurements) Result {
	r := Result{Name: in.Name(), Seed: seed, Verdict: verdict, Problem: problem, Nodes: in.pairIDs(), incident: in, resumed: map[int]float64{}}
	if in.IsCounted() {
		r.Stops = in.countStops().stopped()
	}
	if m == nil {
		if verdict == sim.OK && !in.generated { // as when a check is off; the figures are the point of such an incident
			r.Verdict, r.Problem = Unknown, "the run ended early, and has no figures"
		}
		return r
	}
	o := m.Scenario
	f := Figures{lost: float64(m.Lost), elections: float64(o.Elections), controllers: float64(o.ControllerElections)}
	for _, s := range o.OperatorSteps {
		// The simulator of a baseline may leave a partition that has lost its last copy as it is. That loss has its own figure.
		if s.Justification != string(exempt.LastCopyLost) {
			f[repairs]++
		}
	}
	var measured [transact + 1]bool
	addClient := func(column int, stopped float64) {
		f[column], measured[column] = max(f[column], stopped), true
		if stopped != endless {
			r.resumed[column] = max(r.resumed[column], stopped)
		}
	}
	for _, p := range o.Partitions {
		column, stopped := produceAll, stoppedSeconds(p.Outages)
		if p.Acks != -1 {
			column = produceOne
		}
		addClient(column, stopped)
		if stopped == endless {
			f[stuck]++
		}
	}
	for _, a := range o.Applications {
		column := consume
		if a.Kind == measure.Transactions {
			column = transact
		}
		addClient(column, stoppedSeconds(a.Outages))
	}
	for i, ok := range measured {
		if !ok {
			r.Unmeasured = append(r.Unmeasured, columns[i].key)
		}
	}
	r.Figures, r.Outcome, r.Reported = &f, o, m.Reported
	if in.layout.isUsers() {
		r.examine()
	}
	if in.generated {
		r.checkRecovery()
	}
	return r
}

// Fail records that the run has failed a check.
func (r *Result) Fail(verdict, check, text string) {
	r.Verdict, r.Check, r.Problem = verdict, check, check+": "+text
}

func stoppedSeconds(outages []measure.Outage) float64 {
	var sum time.Duration
	for _, o := range outages {
		if o.Ongoing {
			return endless
		}
		sum += o.End - o.Start
	}
	return math.Round(sum.Seconds()*10) / 10
}

// Failed reports whether the incident broke a check, did not finish, or regressed, unless a known issue expects that.
func (r Result) Failed() bool {
	return (r.Verdict != sim.OK || r.Regression != "") && r.KnownIssue == ""
}

func formatFigure(value float64) string {
	if value == endless {
		return endlessText
	}
	return strconv.FormatFloat(value, 'f', -1, 64)
}

func headings() []string {
	cells := []string{"incident"}
	for _, c := range columns {
		cells = append(cells, c.heading)
	}
	return cells
}

// row formats the figures, which may be nil, under headings.
func (f *Figures) row(name string) []string {
	cells := []string{name}
	for i := range columns {
		if f == nil {
			cells = append(cells, "?")
		} else {
			cells = append(cells, formatFigure(f[i]))
		}
	}
	return cells
}

// MarshalJSON implements json.Marshaler. An outage that has not ended is a string, so that no script takes it for a short one.
func (f *Figures) MarshalJSON() ([]byte, error) {
	object := map[string]any{}
	for i, c := range columns {
		object[c.key] = f[i]
		if f[i] == endless {
			object[c.key] = endlessText
		}
	}
	return json.Marshal(object)
}
