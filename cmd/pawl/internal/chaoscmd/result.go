package chaoscmd

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/cmd/pawl/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/compare"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/relay"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/timeline"
)

const verdictOK, verdictViolation, verdictError = "ok", "violation", "error"

// result is the outcome of a run, as --json prints it.
type result struct {
	Seed        uint64         `json:"seed"`
	Verdict     string         `json:"verdict"`
	Summary     string         `json:"summary"`
	Explanation string         `json:"explanation,omitempty"`
	Records     map[string]int `json:"records"` // input, output, lost, duplicated and unexpected
	Faults      map[string]int `json:"faults"`
	WallMillis  int64          `json:"wall_ms"`
	Repro       string         `json:"repro"`

	sections []timeline.Section
}

// newResult describes a run that has ended, with err if it has no verdict. It returns an error unless the run passed.
func (r *run) newResult(f findings, err error) (result, error) {
	in, d := r.injector, f.difference
	res := result{Seed: in.Seed, Faults: map[string]int{}, WallMillis: in.Relay.Now().Milliseconds(), Repro: r.repeatCommand(in.Seed)}
	res.Records = map[string]int{"input": len(f.topics.Input), "output": len(f.topics.Output),
		"lost": len(d.Lost), "duplicated": len(d.Duplicated), "unexpected": len(d.Unexpected)}
	var faultLog string
	for _, fault := range in.Injected {
		res.Faults[fault.Name]++
		faultLog += fmt.Sprintf("%8.3fs  %s: %s\n", fault.Start.Seconds(), fault.Name, fault.Effect)
	}
	var evidence []relay.Request
	switch {
	case err != nil:
		res.Verdict, res.Summary, res.Explanation = verdictError, err.Error(), r.lastOutput()
		err = cli.Usage("%v", err) // for its exit code
	case f.passed():
		res.Verdict, res.Summary = verdictOK, r.summary(f)
	default:
		res.Verdict, res.Summary = verdictViolation, r.summary(f)
		res.Explanation, evidence = r.explain(f)
		res.Explanation += "Faults:\n" + cmp.Or(faultLog, "  none\n") + r.lastOutput()
		err = fmt.Errorf("seed %d found a violation", in.Seed)
	}
	if r.html != "" {
		res.sections = drawRun(res, in, evidence)
	}
	return res, err
}

func (r *run) summary(f findings) string {
	var parts []string
	for _, p := range f.problems {
		parts = append(parts, fmt.Sprint(len(p.Records), " ", p.Kind))
	}
	if f.checkFailure != "" {
		parts = append(parts, "--check failed")
	}
	parts = append(parts, plural.Count(len(f.topics.Input), "record")+" in")
	if r.output != "" {
		parts = append(parts, fmt.Sprint(len(f.topics.Output), " out"))
	}
	return strings.Join(append(parts, plural.Count(len(r.injector.Injected), "fault")), ", ")
}

func (r *run) explain(f findings) (text string, evidence []relay.Request) {
	text, evidence = r.injector.Explain(append(f.problems, namedByCheck(f)...))
	if len(f.difference.Lost) > 0 && len(f.difference.Lost) == len(f.topics.Input) {
		text += fmt.Sprintf("No record of the topic %q matches the input. Check --output, and give --match if the program changes records.\n", r.output)
	}
	return f.stall + f.checkFailure + text, evidence
}

var recordAddress = regexp.MustCompile(`[\w.-]+/\d+@\d+`)

// namedByCheck returns the input records that --check has printed as TOPIC/PARTITION@OFFSET.
func namedByCheck(f findings) []compare.Problem {
	addresses := recordAddress.FindAllString(f.checkFailure, -1)
	p := compare.Problem{Kind: "named by --check"}
	for _, r := range f.topics.Input {
		if slices.Contains(addresses, compare.Address(r)) {
			p.Records, p.Input = append(p.Records, compare.ByKeyAndValue(r)), append(p.Input, r)
		}
	}
	if len(p.Input) == 0 {
		return nil
	}
	p.Input = p.Input[:1]
	return []compare.Problem{p}
}

func (r *run) lastOutput() string {
	const maxLines = 10
	lines := slices.Collect(strings.Lines(r.printed.String()))
	if len(lines) == 0 {
		return ""
	}
	return "The program's last output (--verbose shows all):\n  " + strings.Join(lines[max(len(lines)-maxLines, 0):], "  ")
}

func (res result) headline() string {
	return fmt.Sprintf("seed %d: %s: %s", res.Seed, res.Verdict, res.Summary)
}

func (res result) details() string {
	if res.Verdict != verdictViolation {
		return res.Explanation
	}
	return res.Explanation + "To repeat the fault schedule: " + res.Repro + "\n"
}

func (res result) print(w io.Writer, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(w).Encode(res)
	}
	_, err := fmt.Fprintf(w, "%s\n%s", res.headline(), res.details())
	return err
}
