package checker

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const root = "../../.."

// sources returns the text of the module's tests, and that of the simulator without its tests.
func sources(t *testing.T) (tests, simulator string) {
	var testText, simulatorText strings.Builder
	err := filepath.WalkDir(root, func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") {
			return err
		}
		text, err := os.ReadFile(path)
		switch {
		case strings.HasSuffix(path, "_test.go"):
			testText.Write(text)
		case strings.HasPrefix(filepath.ToSlash(path), root+"/sim/"):
			simulatorText.Write(text)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return testText.String(), simulatorText.String()
}

func TestPromisesNameRealCheckersAndTests(t *testing.T) {
	tests, simulator := sources(t)
	name := regexp.MustCompile("`([^`]+)`")
	rows := 0
	for line := range strings.Lines(readPage(t, "sim/PROMISES.md")) {
		if !strings.HasPrefix(line, "| ") || strings.HasPrefix(line, "| Promise |") {
			continue
		}
		rows++
		cells := strings.Split(line, "|")
		promise, checkers := cells[1], name.FindAllStringSubmatch(cells[2], -1)
		if len(checkers) == 0 && cells[2] != " unchecked " {
			t.Errorf("%q names no checker, and is not marked as unchecked", promise)
		}
		for _, checker := range checkers {
			if !strings.Contains(simulator, `"`+checker[1]+`"`) {
				t.Errorf("%q: the simulator has no check %q", promise, checker[1])
			}
		}
		for _, test := range name.FindAllStringSubmatch(cells[3], -1) {
			if !strings.Contains(tests, "\nfunc "+test[1]+"(") {
				t.Errorf("%q: there is no test %s", promise, test[1])
			}
		}
	}
	if rows == 0 {
		t.Error("the page lists no promise")
	}
}

func readPage(t *testing.T, path string) string {
	page, err := os.ReadFile(filepath.Join(root, path))
	if err != nil {
		t.Fatal(err)
	}
	return string(page)
}

func TestEveryGuaranteeHasAChecker(t *testing.T) {
	_, table, _ := strings.Cut(readPage(t, "sim/PROMISES.md"), "## [Guarantees]")
	table, _, _ = strings.Cut(table, "\n## ")
	var checked []string
	for line := range strings.Lines(table) {
		if strings.Contains(line, "| unchecked |") {
			t.Errorf("a guarantee has no checker: %s", line)
		} else if cells := strings.Split(line, "|"); len(cells) > 1 {
			checked = append(checked, strings.TrimSpace(cells[1]))
		}
	}
	page, _, _ := strings.Cut(readPage(t, "docs/applications/guarantees.md"), "## What is not promised")
	guarantees := regexp.MustCompile(`(?m)^[-|] ([A-Z][^|\n]*)`).FindAllStringSubmatch(page, -1)
	if len(guarantees) == 0 {
		t.Error("the page lists no guarantee")
	}
	for _, guarantee := range guarantees {
		if !slices.ContainsFunc(checked, func(row string) bool { return strings.HasPrefix(guarantee[1], row) }) {
			t.Errorf("sim/PROMISES.md has no row for %q", guarantee[1])
		}
	}
}
