package cli_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// editedBuild returns a --build flag for this simulator, with its results passed through a script of sed.
func editedBuild(t *testing.T, name, edit string) string {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, fmt.Appendf(nil, "#!/bin/sh\n'%s' \"$@\" | sed -E '%s'\n", self, edit), 0o755); err != nil {
		t.Fatal(err)
	}
	return "--build=" + name + "=" + path
}

func TestCompareBuilds(t *testing.T) {
	const scenario = "../../docs/simulation/scenarios/remote-zone.yaml"
	status, out, errs := pawlsim("compare", "--seeds", "1-2", "--scenario", scenario, editedBuild(t, "new", ""),
		editedBuild(t, "old", `s/,"cost":\{[^}]*\}//`),
		editedBuild(t, "failing", `s/"verdict":"ok"/"verdict":"violation","violation":{"check":"logs match"}/`))
	for _, want := range []string{
		`(?m)^new +0 of 2 .*\d$`, `(?m)^old +0 of 2 .*- +- +-$`, `(?m)^failing +2 of 2 .*\d$`, `--skip-check 'logs match'`,
		`reproduce: /\S+/failing run `,
	} {
		if status != 1 || !regexp.MustCompile(want).MatchString(out) {
			t.Errorf("status %d, want 1 and %s: %s%s", status, want, out, errs)
		}
	}

	status, _, errs = pawlsim("compare", "--seeds", "1-2", "--duration", "100ms", editedBuild(t, "a", ""), editedBuild(t, "b", "s/ nodes=4/ nodes=5/"))
	if status != 2 || !strings.Contains(errs, "--build b=") || !strings.Contains(errs, "nodes=5") {
		t.Errorf("builds with different settings: status %d: %s", status, errs)
	}
}

func TestComparePairsBuildsWithinEachVariant(t *testing.T) {
	status, out, errs := pawlsim("compare", "--seeds", "1-3", "--duration", "300ms", "--faults", "none",
		"--vary", "acks=1,all", editedBuild(t, "first", ""), editedBuild(t, "same", ""),
		editedBuild(t, "lossy", `s/"lost":0/"lost":7/`))
	if status != 0 {
		t.Fatalf("status %d: %s%s", status, out, errs)
	}
	for build, want := range map[string]int{"first": 0, "same": 0, "lossy": 2} {
		rows := regexp.MustCompile(`(?m)^`+build+` .*`).FindAllString(out, -1)
		if got := strings.Count(strings.Join(rows, ""), "*"); got != want {
			t.Errorf("%s has %d stars, want %d:\n%s", build, got, want, out)
		}
	}
}
