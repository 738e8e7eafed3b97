package checks

import (
	"fmt"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/sim/internal/exempt"
)

const pagePath = "../../CHECKS.md"

const pageHeader = `<!-- Generated from sim/internal/checks/checks.txt and sim/internal/exempt/exempt.go by go test ./sim/internal/checks -rewrite. -->

# Checks

This page lists what must hold in a simulated run, whatever its [workloads](WORKLOADS.md) and [faults](FAULTS.md). Times are simulated.
Each check is [a promise or a part of the design](../docs/simulation/simulator.md#promises-and-design-checks), and some link to a [mutant](mutants/README.md) that they kill.
[PROMISES.md](PROMISES.md) maps the manual to these checks.
`

var (
	// entryPattern matches a heading or a check of checks.txt, and the description below it.
	entryPattern     = regexp.MustCompile(`(?m)^(?:# \S+: (.*)|(\w+) +(.*))\n((?:\t.*\n)*)`)
	scriptPattern    = regexp.MustCompile(`(?m)^\t\{"([^"]+)", \w+\},$`)
	exemptionPattern = regexp.MustCompile(`(?m)^\t// \w+ (.*\n(?:\t//.*\n)*)\t\w+ Name = "(.*)"`)
)

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }

// generatePage returns the text of CHECKS.md. The exemptions follow the last section of checks.txt, which introduces them.
func generatePage(t *testing.T) string {
	scripts := map[string][]string{} // the numbers that select a check's scripts
	for i, m := range scriptPattern.FindAllStringSubmatch(readFile(t, "../script/script.go"), -1) {
		scripts[m[1]] = append(scripts[m[1]], strconv.Itoa(i+1))
	}
	var page strings.Builder
	page.WriteString(pageHeader)
	for _, m := range entryPattern.FindAllStringSubmatch(checksText, -1) {
		title, kind, name, description := m[1], m[2], m[3], oneLine(m[4])
		if description == "" {
			t.Errorf("checks.txt does not describe %q; add a line below it that begins with a tab", title+name)
		}
		if title != "" {
			fmt.Fprintf(&page, "\n## %s\n\n%s\n\n", title, description)
			continue
		}
		if numbers := scripts[name]; len(numbers) > 0 {
			kind += "; script " + strings.Join(numbers, ", ")
		}
		fmt.Fprintf(&page, "- **%s** (%s). %s\n", name, kind, description)
	}
	exemptions := exemptionPattern.FindAllStringSubmatch(readFile(t, "../exempt/exempt.go"), -1)
	if len(exemptions) != len(exempt.Names()) {
		t.Errorf("exempt.go describes %d of its %d exemptions", len(exemptions), len(exempt.Names()))
	}
	for _, m := range exemptions {
		fmt.Fprintf(&page, "- `%s` %s\n", m[2], oneLine(strings.ReplaceAll(m[1], "\t//", "")))
	}
	return page.String()
}

func TestPageIsCurrent(t *testing.T) {
	want := generatePage(t)
	if *rewrite {
		if err := os.WriteFile(pagePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if readFile(t, pagePath) != want {
		t.Error("sim/CHECKS.md is out of date; run go test ./sim/internal/checks -rewrite")
	}
}
