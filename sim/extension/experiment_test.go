package extension_test

import (
	"bytes"
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim"
	"github.com/pawlbroker/pawl/sim/cli"
	"github.com/pawlbroker/pawl/sim/extension"
	"github.com/pawlbroker/pawl/sim/plan"
	"github.com/pawlbroker/pawl/sim/swarm"
)

// study is the behaviour in the worker processes of compare and incidents. Each extension reports what it has seen.
var study = behaviour{
	workload: extension.WorkloadFuncs{
		Turn: func(c *extension.Client) { c.Report(extension.Metric{Name: "turned"}, 1) },
		Verify: func(c *extension.Client) {
			c.Report(extension.Metric{Name: "replicas"}, float64(len(c.Metadata("mine").Topics[0].Partitions[0].Replicas)))
		},
	},
	target: func(*extension.Run) int32 { return 1 }, // the controller, which the baseline's schedule never chooses
	inject: func(in *extension.Injection) {
		in.Report(extension.Metric{Name: "level"}, float64(in.Param("level")))
		in.Report(extension.Metric{Name: "target"}, float64(in.Target))
	},
	checker: func(r *extension.Run) extension.CheckerFuncs {
		produced := 0
		return extension.CheckerFuncs{
			Exchange: func(_ int32, req kmsg.Request, _ kmsg.Response, _ error) {
				if req.Key() == int16(kmsg.Produce) {
					produced++
				}
			},
			Finish: func(h *history.History) {
				r.Report(extension.Metric{Name: "produced"}, float64(produced))
				r.Report(extension.Metric{Name: "found"}, float64(countFound(h)))
			},
		}
	},
}

// countFound counts the acknowledged appends whose record is at its offset in the final log.
func countFound(h *history.History) (n int) {
	for _, op := range h.Operations {
		for _, log := range h.Final {
			if op.Outcome == history.OK && log.Partition == op.Partition && slices.Contains(log.Records, history.Record{Offset: op.Base, Value: op.Values[0]}) {
				n++
			}
		}
	}
	return n
}

func command(line string) (status int, output string) {
	var out, errs bytes.Buffer
	status = cli.Main(strings.Fields(line), &out, &errs)
	return status, out.String() + errs.String()
}

const (
	shortCompare = "compare --seeds 1-2 --duration 1s "
	oneIncident  = "incidents three-isr/kill/voter/lasting "
	scenario     = "--scenario ../../docs/simulation/scenarios/zone-outage.yaml "
)

func TestEveryKindOfExtensionTakesPartInCompare(t *testing.T) {
	page := filepath.Join(t.TempDir(), "page.html")
	status, output := command(shortCompare + "--faults trouble --set every_ms.trouble=100 --vary workload=appendlog,load --vary param.trouble.level=2,7 " +
		"--json --axis param.trouble.level --out " + page)
	var result struct {
		Variants []struct {
			Estimates map[string]struct{ Mean float64 }
		}
	}
	if err := json.Unmarshal([]byte(output), &result); err != nil || status != 0 {
		t.Fatalf("status %d: %s", status, output)
	}
	for metric, want := range map[string][]float64{
		"level": {2, 7, 2, 7}, "target": {1, 1, 1, 1}, "produced": {50, 50, 50, 50}, "found": {50, 50, 50, 50},
		"turned": {0, 0, 1, 1}, "replicas": {0, 0, 3, 3},
	} {
		var got []float64
		for _, v := range result.Variants {
			got = append(got, v.Estimates["extension."+metric].Mean)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", metric, got, want)
		}
	}
	if html, err := os.ReadFile(page); err != nil || !bytes.Contains(html, []byte(`aria-label="level by param.trouble.level"`)) {
		t.Errorf("the page has no plot of the metric by the parameter: %v", err)
	}
}

func TestACheckerFailsCompareAndIncidents(t *testing.T) {
	for line, want := range map[string]string{
		shortCompare + "--set check.veto=1":                      "failed: veto (promise), in 2 runs",
		"compare --seeds 1-2 " + scenario + "--set check.veto=1": "failed: veto (promise), in 2 runs",
		oneIncident + "--set check.veto=1":                       "veto: vetoed",
	} {
		if status, output := command(line); status != 1 || !strings.Contains(output, want) {
			t.Errorf("%s: status %d, want 1 and %q:\n%s", line, status, want, output)
		}
	}
}

func TestIncidentsHaveTheCheckersThatAreNotOptIn(t *testing.T) {
	if status, output := command(oneIncident + "--json"); status != 0 || !strings.Contains(output, `"extension":"watch","name":"produced"`) {
		t.Errorf("status %d: %s", status, output)
	}
}

func TestOptionsThatCannotApplyAreRejected(t *testing.T) {
	for line, want := range map[string]string{
		shortCompare + "--set param.trouble.level=2":                            "needs the fault trouble",
		shortCompare + "--vary faults=kill,trouble --set param.trouble.level=2": "needs the fault trouble",
		shortCompare + "--faults trouble --set param.trouble.level=10":          "from 1 to 9",
		shortCompare + "--faults trouble --set param.trouble.levle=2":           "param.trouble.level",
		shortCompare + "--set think_us=5":                                       "unless --workload names an extension",
		shortCompare + "--workload load --vary workload=groups,load":            "another flag gives workload",
		shortCompare + "--vary acks=1,all --axis acks":                          "need --out",
		shortCompare + "--vary acks=1,all --axis faults --out " + os.DevNull:    "want a key of --vary",
		"run --faults kill --set param.trouble.level=2":                         "needs the fault trouble",
		"run --faults all --set every_ms.trouble=0 --set param.trouble.level=2": "needs the fault trouble",
		"compare " + scenario + "--vary workload=load,groups":                   "cannot be used with --scenario",
		"compare " + scenario + "--set clients.load=1":                          "clients.load",
		"compare " + scenario + "--set check.nothing=1":                         "unknown setting",
		oneIncident + "--set param.trouble.level=2":                             "want check.NAME=1",
		oneIncident + "--set check.nothing=1":                                   "unknown setting",
		oneIncident + "--set check.veto=1 --list":                               "simulate nothing",
	} {
		if status, output := command(line); status != 2 || !strings.Contains(output, want) {
			t.Errorf("%s: status %d, want 2 and %q: %s", line, status, want, output)
		}
	}
}

func TestAValueOfVaryCanSetTheParameterOfItsFault(t *testing.T) {
	status, output := command(shortCompare + "--vary faults=kill,trouble+param.trouble.level=2 --json")
	if status != 0 || strings.Count(output, "param.trouble.level=2 every_ms.trouble=2000") != 1 {
		t.Errorf("status %d: %s", status, output)
	}
}

func TestThePlanOfAMeasuredRunRepeatsIt(t *testing.T) {
	current = study
	config, _, err := swarm.Options{Baseline: true, Faults: "trouble", Workloads: "load", Set: "duration_ms=1000 every_ms.trouble=200 param.trouble.level=7"}.Config(1)
	if err != nil {
		t.Fatal(err)
	}
	first, err := sim.Run(plan.Of(1, config), sim.Options{})
	if err != nil {
		t.Fatal(err)
	}
	saved, err := plan.Read(strings.NewReader(first.Plan.String()))
	if err != nil {
		t.Fatal(err)
	}
	again, err := sim.Run(saved, sim.Options{})
	if err != nil || again.Hash != first.Hash {
		t.Errorf("the replay has the hash %x, want %x: %v", again.Hash, first.Hash, err)
	}
	if !slices.Equal(again.Measurements.Reported, first.Measurements.Reported) {
		t.Errorf("the replay reported %v, want %v", again.Measurements.Reported, first.Measurements.Reported)
	}
}

func TestMisuseOfParamAndReportFailsTheRun(t *testing.T) {
	for want, misuse := range map[string]func(*extension.Injection){
		`no parameter "depth"`: func(in *extension.Injection) { in.Param("depth") },
		"lowercase letters":    func(in *extension.Injection) { in.Report(extension.Metric{}, 1) },
		"is NaN":               func(in *extension.Injection) { in.Report(extension.Metric{Name: "m"}, math.NaN()) },
		"is -1":                func(in *extension.Injection) { in.Report(extension.Metric{Name: "m"}, -1) },
	} {
		if r := run(t, behaviour{inject: misuse}, "", sim.Options{}); r.Violation == nil || !strings.Contains(r.Violation.Text, want) {
			t.Errorf("got %s, want %q", r.Explain(), want)
		}
	}
}

func TestHelpOmitsTheMaintainersCommands(t *testing.T) {
	_, help := command("--help")
	for name, want := range map[string]bool{"compare": true, "incidents": true, "zoo": false, "mutate": false, "known-issues": false, "predict": false, "scale": false} {
		if strings.Contains(help, "\n  "+name+" ") != want {
			t.Errorf("listing %s should be %v:\n%s", name, want, help)
		}
	}
}
