package mutants_test

import (
	"os"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/checks"
	"github.com/pawlbroker/pawl/sim/mutants"
)

// protocolDir is the directory of PROTOCOL.md, relative to the module.
const protocolDir = "broker/partition/replica"

var (
	rulePattern     = regexp.MustCompile(`(?m)^(\d+)\. .*(?:\n +.*)*`)
	functionPattern = regexp.MustCompile("\\[`(?:(\\w+)\\.)?(\\w+)`\\]\\(([^)]+\\.go)\\)") // [`Type.method`](file.go)
	mutantPattern   = regexp.MustCompile(`\[([^\]]+)\]\(([^)]+\.mutant)\)`)
	checkPattern    = regexp.MustCompile("`([^`]+)` \\((design|promise)\\)")
)

// readLinked reads a file by its path relative to PROTOCOL.md.
func readLinked(t *testing.T, link string) string {
	t.Helper()
	text, err := os.ReadFile(path.Join("../..", protocolDir, link))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestProtocolNamesExistingFunctionsAndChecks(t *testing.T) {
	page := readLinked(t, "PROTOCOL.md")
	for _, m := range functionPattern.FindAllStringSubmatch(page, -1) {
		receiver, name, file := m[1], m[2], m[3]
		if receiver != "" {
			receiver = `\(\w+ \*?` + receiver + `\) `
		}
		if !regexp.MustCompile(`(?m)^func ` + receiver + name + `\(`).MatchString(readLinked(t, file)) {
			t.Errorf("%s: the file has no such function", m[0])
		}
	}
	named := checkPattern.FindAllStringSubmatch(page, -1)
	if len(named) == 0 {
		t.Error("the page names no checks")
	}
	for _, m := range named {
		if !slices.Contains(checks.All(), checks.Check{Name: m[1], Kind: checks.Kind(m[2])}) {
			t.Errorf("%s: there is no check of that name and kind", m[0])
		}
	}
}

// Each rule names a mutant, and each of its mutants has been killed or is listed as rare, and edits the file of one of its functions.
func TestProtocolRulesHaveMutants(t *testing.T) {
	baselines, err := mutants.LoadBaselines(".")
	if err != nil {
		t.Fatal(err)
	}
	_, rare, _ := strings.Cut(readLinked(t, "../../../sim/mutants/README.md"), "## Rare mutants")
	rules := rulePattern.FindAllStringSubmatch(readLinked(t, "PROTOCOL.md"), -1)
	if len(rules) == 0 {
		t.Error("the page has no rules")
	}
	for i, rule := range rules {
		text, number := rule[0], rule[1]
		if number != strconv.Itoa(i+1) { // the safety arguments cite the numbers
			t.Errorf("rule %d has the number %s", i+1, number)
		}
		var files []string
		for _, m := range functionPattern.FindAllStringSubmatch(text, -1) {
			files = append(files, path.Join(protocolDir, m[3]))
		}
		links := mutantPattern.FindAllStringSubmatch(text, -1)
		if len(links) == 0 {
			t.Errorf("rule %s names no mutant", number)
		}
		for _, link := range links {
			mutant, err := mutants.Parse(link[2], readLinked(t, link[2]))
			switch {
			case err != nil:
				t.Error(err)
			case mutant.ID != link[1]:
				t.Errorf("rule %s: %s leads to mutant %s", number, link[0], mutant.ID)
			case baselines[mutant.ID] == 0 && !strings.Contains(rare, "| "+mutant.ID+" |"):
				t.Errorf("rule %s: %s has no baseline in pace.txt", number, mutant.ID)
			case !slices.ContainsFunc(mutant.Edits, func(e mutants.Edit) bool { return slices.Contains(files, e.File) }):
				t.Errorf("rule %s: %s edits none of %s", number, mutant.ID, strings.Join(files, ", "))
			}
		}
	}
}
