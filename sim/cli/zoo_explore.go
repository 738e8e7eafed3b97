package cli

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/internal/explore"
	"github.com/pawlbroker/pawl/sim/mutants"
)

// exploreLadder holds the bounds with which pawlsim zoo --explore searches, cheapest first.
var exploreLadder = []string{
	"--faults 1 --always-slow",
	"--faults 2 --records 1",
	"--faults 3 --records 1 --elections 0 --fault-kinds fence,restart,wipe,slow",
	"--faults 2",
	"--faults 3 --fault-kinds fence,preferred,late",
}

// exploreKill is the outcome of the searches for one mutant.
type exploreKill struct {
	ID     string `json:"id"`
	Title  string `json:"title"`
	Killed bool   `json:"killed"`
	Check  string `json:"check,omitempty"`
	Bounds string `json:"bounds,omitempty"` // the flags of the search that killed it
	Steps  int    `json:"steps,omitempty"`  // of the counterexample
	Reason string `json:"reason,omitempty"` // why it is expected to survive
	CPUMS  int64  `json:"cpu_ms"`
}

func (k exploreKill) String() string {
	if k.Killed {
		return fmt.Sprintf("%-6s killed    %s: in %d steps with %s, after %.1f CPU seconds, by %q", k.ID, k.Title, k.Steps, k.Bounds, float64(k.CPUMS)/1000, k.Check)
	}
	return fmt.Sprintf("%-6s SURVIVED  %s: %s", k.ID, k.Title, cmp.Or(k.Reason, "no counterexample"))
}

// loadExploreList reads sim/mutants/explore.txt. It maps each id to the reason why that mutant survives, or to "".
func loadExploreList(root string) (map[string]string, error) {
	text, err := os.ReadFile(filepath.Join(root, "sim", "mutants", "explore.txt"))
	reasons := map[string]string{}
	for line := range strings.Lines(string(text)) {
		if id, reason, _ := strings.Cut(strings.TrimSpace(line), " "); id != "" && id != "#" {
			reasons[id] = reason
		}
	}
	return reasons, err
}

// runExplore searches for a counterexample to each mutant. It fails if one survives that the list expects to be killed.
func (z *zooFlags) runExplore(stdout io.Writer, root, dir string, list []mutants.Mutant) error {
	reasons, err := loadExploreList(root)
	if err != nil {
		return err
	}
	isListed := func(m mutants.Mutant) bool { _, ok := reasons[m.ID]; return ok }
	if z.ids == "" && z.from == filepath.Join("sim", "mutants") {
		list = slices.DeleteFunc(list, func(m mutants.Mutant) bool { return !isListed(m) })
	}
	builder, err := z.newMutantBuilder(root, dir, list)
	if err != nil {
		return err
	}
	killed, failure := 0, error(nil)
	for _, m := range list {
		k, err := z.exploreMutant(m, builder)
		if err != nil {
			return fmt.Errorf("%s: %w", m.ID, err)
		}
		if k.Killed {
			killed++
		} else if k.Reason = reasons[m.ID]; k.Reason == "" && isListed(m) {
			failure = errRunFailed
		}
		if !z.asJSON {
			fmt.Fprintln(stdout, k)
		} else if err := json.NewEncoder(stdout).Encode(k); err != nil {
			return err
		}
	}
	if !z.asJSON {
		fmt.Fprintf(stdout, "%d of %d killed by pawlsim explore\n", killed, len(list))
	}
	return failure
}

// exploreMutant climbs the ladder until a check fails. Assertions are off, and a panic is no kill. A mutant whose runs set
// commit is searched under quorum commit.
func (z *zooFlags) exploreMutant(m mutants.Mutant, builder *mutantBuilder) (exploreKill, error) {
	k := exploreKill{ID: m.ID, Title: m.Title}
	binary, err := builder.build(m.WithoutAssertions())
	if err != nil {
		return k, err
	}
	defer os.Remove(binary)
	for _, bounds := range exploreLadder {
		args := slices.Concat([]string{"explore", "--json", "--cpu-limit", z.exploreBudget.String()}, strings.Fields(bounds), z.checks.flags())
		if strings.Contains(" "+m.Set, " commit=") {
			args = append(args, "--set", "pawl.commit=quorum")
		}
		out, runErr := exec.Command(binary, args...).Output() // the status is 1 unless the verdict is ok
		var report exploreReport
		if err := json.Unmarshal(out, &report); err != nil {
			return k, fmt.Errorf("explore %s: %w", bounds, cmp.Or(runErr, err))
		}
		k.CPUMS += report.CPUMS
		if report.Verdict == explore.Violated && !mutants.IsInternalCheck(report.Violation.Check) {
			k.Killed, k.Check, k.Bounds, k.Steps = true, report.Violation.Check, bounds, len(report.Counterexample)-1
			break
		}
	}
	return k, nil
}
