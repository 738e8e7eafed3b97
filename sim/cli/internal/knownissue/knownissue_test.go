package knownissue

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

func TestSavedRunsAreLoaded(t *testing.T) {
	dir, verdict := t.TempDir(), Verdict{Fails, "clients resume"}
	for run, want := range map[string]struct {
		ext  string
		seed uint64
	}{"sequence/7": {ScenarioExt, 3}, "seed/7": {PlanExt, 1}} {
		file, err := Save(dir, run, want.ext, verdict, 3, "text\n")
		if err != nil {
			t.Fatal(err)
		}
		set, err := Load(dir)
		if err != nil {
			t.Fatal(err)
		}
		got, _ := set.Listing(run)
		if !strings.HasSuffix(got.Text, "\ntext\n") {
			t.Errorf("%s has the text %q", run, got.Text)
		}
		if want := (Issue{file, got.Text, verdict, want.seed, []string{run}}); !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	}
}

func TestMistakesAreRejected(t *testing.T) {
	for _, c := range []struct{ file, text, want string }{
		{"b.yaml", "zones: {}", `want a line "# verdict:"`},
		{"b.yaml", "# verdict: fails", `the verdict is "fails"`},
		{"b.yaml", "# verdict: passes", `the verdict is "passes"`},
		{"b.yaml", "# verdict: unknown", `the verdict is "unknown"`},
		{"b.yaml", "# verdict: worse by far", `the verdict is "worse by far"`},
		{"b.yaml", "# verdict: worse\n# verdict: worse", "verdict is given twice"},
		{"b.yaml", "# verdict: worse\n# seed: -1", "want a number"},
		{"b.yaml", "# verdict: worse\n# seen-in: 7", "such as sequence/7"},
		{"b.yaml", "# verdict: worse\n# seen-in: sequence/2 sequence/1", "a.yaml lists sequence/1 too"},
		{"b.yaml", "# verdict: worse\n" + strings.Repeat("#", maxFileBytes), "larger than"},
		{"b.plan", "# verdict: worse", "a plan has its own seed"},
		{"b.plan", "# verdict: fails x\n# seed: 2", "a plan has its own seed"},
		{"b.plan", "# verdict: fails x\n# seen-in: sequence/7", "such as seed/7"},
		{"b.yml", "# verdict: worse", "ends with .yaml or .plan"},
	} {
		dir := t.TempDir()
		for file, text := range map[string]string{"a.yaml": "# verdict: limit x\r\n# seen-in: sequence/1\r\n", c.file: c.text} {
			if err := os.WriteFile(filepath.Join(dir, file), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := Load(dir); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s with %.50q: got %v, want %q", c.file, c.text, err, c.want)
		}
	}
}

func FuzzParse(f *testing.F) {
	f.Add("# verdict: fails clients resume\n# seed: 2\n# seen-in: sequence/7 sequence/90\n")
	f.Add("# verdict: worse\r\n")
	f.Fuzz(func(t *testing.T, text string) {
		issue, err := parse("a.yaml", text)
		if err != nil {
			return
		}
		if again, err := parseVerdict(issue.Verdict.String()); again != issue.Verdict {
			t.Errorf("%q is read back as %q, %v", issue.Verdict, again, err)
		}
	})
}
