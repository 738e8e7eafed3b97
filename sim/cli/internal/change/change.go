// Package change measures which parts of a diff the simulator runs, for make check-change. It adds a counter to each
// point of the changed code. A point is a statement, or one outcome of a condition.
//
// The package does not import the broker, so a changed broker is compiled only once, with its counters.
package change

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/sim/mutants"
	"github.com/pawlbroker/pawl/sim/mutants/mutantswitch"
)

const module = "github.com/pawlbroker/pawl/"

// Change is the difference between a commit and the working tree.
type Change struct {
	Points     []Point        // point i has counter i+1 of package mutantswitch
	Unmeasured []string       // describes the changed files and declarations that have no points
	Edits      []mutants.Edit `json:"-"` // add the counters; one for each file with changed simulated code
}

// Load compares the module in the current directory with a commit. Uncommitted and untracked files count.
func Load(base string) (*Change, error) {
	commit, err := output("git", "rev-parse", "--verify", "--end-of-options", base+"^{commit}")
	if err != nil {
		return nil, fmt.Errorf("%q is not a commit: %w", base, err)
	}
	diff := []string{"diff", "--no-renames", "--no-color", "--no-ext-diff", "--relative", strings.TrimSpace(commit)}
	tracked, err := output("git", append(diff, "--name-only", "-z")...)
	if err != nil {
		return nil, err
	}
	untracked, err := output("git", "ls-files", "--others", "--exclude-standard", "-z")
	if err != nil {
		return nil, err
	}
	simulated, err := compiledFiles("./cmd/pawlsim")
	if err != nil {
		return nil, err
	}
	product, err := compiledFiles("./cmd/pawl")
	if err != nil {
		return nil, err
	}
	c := &Change{}
	for _, name := range strings.FieldsFunc(tracked+untracked, func(r rune) bool { return r == 0 }) {
		if !slices.Contains(simulated, module+name) || strings.HasPrefix(module+name, switchPackage) {
			if filepath.Ext(name) == ".go" && !strings.HasSuffix(name, "_test.go") {
				c.Unmeasured = append(c.Unmeasured, name+": not in the simulator")
			}
			continue
		}
		text, err := os.ReadFile(name)
		if err != nil {
			return nil, err
		}
		patch, err := output("git", append(diff, "--unified=0", "--inter-hunk-context=0", "--", name)...)
		if err != nil {
			return nil, err
		}
		if patch == "" { // untracked
			patch = "@@ -0,0 +1 @@\n+" + strings.ReplaceAll(string(text), "\n", "\n+")
		}
		first := len(c.Points)
		if err := c.instrument(name, string(text), changedLines(patch)); err != nil {
			return nil, err
		}
		for i := first; i < len(c.Points); i++ {
			c.Points[i].SimulatorOnly = !slices.Contains(product, module+name)
		}
	}
	if len(c.Points) >= mutantswitch.Most {
		return nil, fmt.Errorf("the change is too large, with %d points: choose a later commit", len(c.Points))
	}
	return c, nil
}

// compiledFiles returns the source files of a program and its dependencies, each as IMPORTPATH/NAME.
func compiledFiles(program string) ([]string, error) {
	files, err := output("go", "list", "-deps", "-f={{range .GoFiles}}{{$.ImportPath}}/{{.}} {{end}}", program)
	return strings.Fields(files), err
}

func output(name string, args ...string) (string, error) {
	return outputOf(exec.Command(name, args...))
}

func outputOf(cmd *exec.Cmd) (string, error) {
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(cmd.Args[:2], " "), err, bytes.TrimSpace(stderr.Bytes()))
	}
	return string(out), nil
}

// hunk matches a hunk without context: its first new line, and its removed and added lines.
var hunk = regexp.MustCompile(`(?m)^@@ \S+ \+(\d+).*\n((?:[-\\].*\n)*)((?:\+.*\n?)*)`)

// changedLines returns the numbers of the lines of code that a patch adds. Where it only removes code, the lines
// before and after count instead.
func changedLines(patch string) map[int]bool {
	isCode := func(line string) bool {
		line = strings.TrimSpace(line[1:])
		return line != "" && !strings.HasPrefix(line, "//")
	}
	changed := map[int]bool{}
	for _, h := range hunk.FindAllStringSubmatch(patch, -1) {
		first, _ := strconv.Atoi(h[1])
		removed, added := slices.Collect(strings.Lines(h[2])), slices.Collect(strings.Lines(h[3]))
		if len(added) == 0 {
			first++ // git names the line before an empty range
		}
		for i, line := range added {
			if isCode(line) {
				changed[first+i] = true
			}
		}
		if slices.ContainsFunc(removed, isCode) && !slices.ContainsFunc(added, isCode) {
			changed[first-1], changed[first+len(added)] = true, true
		}
	}
	return changed
}

// AddRun notes the points that a run has reached, given a count for each.
func (c *Change) AddRun(counts []byte) {
	for i := range c.Points {
		c.Points[i].reached = c.Points[i].reached || counts[i] > 0
	}
}

// WriteGaps lists the parts of the change that the runs have not tested, and returns how many points they reached.
func (c *Change) WriteGaps(w io.Writer) (reached int) {
	for _, text := range c.Unmeasured {
		fmt.Fprintln(w, text)
	}
	unreached := "" // the position of the latest such statement, whose conditions need no mention
	for _, p := range c.Points {
		switch {
		case p.reached:
			reached++
		case p.Position == unreached:
		case p.Condition == "":
			unreached = p.Position
			fallthrough
		default:
			fmt.Fprintf(w, "%s: %s\n", p.Position, p.gap())
		}
	}
	return reached
}

// gap describes a point that no run has reached.
func (p Point) gap() string {
	if p.Condition == "" {
		return "not reached"
	}
	return fmt.Sprintf("never %t: %s", p.Outcome, p.Condition)
}
