//go:build monitoring

package report_test

import (
	"bytes"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/cli"
	"github.com/pawlbroker/pawl/sim/extension"
)

// stableLeader fails when the main topic's first partition changes its leader under load.
var stableLeader = extension.Checker{Name: "stable-leader", OptIn: true, New: func(run *extension.Run) extension.CheckerFuncs {
	return extension.CheckerFuncs{MetadataChanged: func() {
		if !run.UnderLoad() {
			return
		}
		if p := run.Metadata("log").Topics[0].Partitions[0]; p.LeaderEpoch > 0 {
			run.Failf("the leader of %v changed: its epoch is %d", history.Partition{Topic: "log"}, p.LeaderEpoch)
		}
	}}
}}

// TestMain lets pawlsim incidents start the test binary as its worker.
func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "work" {
		os.Exit(cli.Main(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(m.Run())
}

// With -artifacts the screenshots are kept.
func TestReportsInABrowser(t *testing.T) {
	dir := t.TempDir()
	write := func(name string, args ...string) {
		var out bytes.Buffer
		if status := cli.Main(append([]string{"report", "--out", filepath.Join(dir, name)}, args...), &out, &out); status != 0 {
			t.Fatalf("%s: exit status %d: %s", name, status, &out)
		}
	}
	write("readme.html", "--size", "full", "--seed", "7", "--nodes", "3")
	write("seven.html", "--size", "full", "--seed", "2", "--nodes", "7", "--duration", "3s")
	write("isolate.html", "--seed", "7", "--nodes", "5", "--faults", "kill,pause,isolate", "--force-faults", "--duration", "10s",
		"--set", "every_ms.isolate=200")
	write("scenario.html", "--scenario", "../../../docs/simulation/scenarios/zone-outage.yaml")
	incidents := []string{
		"incidents", "--scenario", "../../../docs/simulation/scenarios/zone-outage.yaml", "--out", filepath.Join(dir, "incidents.html"),
		"kill/zone-a", "slow-disk/node-1",
	}
	if status := cli.Main(incidents, t.Output(), t.Output()); status != 0 {
		t.Fatalf("incidents: exit status %d", status)
	}
	if err := extension.Register(stableLeader); err != nil {
		t.Fatal(err)
	}
	write("failing.html", "--size", "full", "--seed", "7", "--nodes", "3", "--faults", "restart", "--set", "every_ms.restart=300 check.stable-leader=1")

	server := httptest.NewServer(http.FileServer(http.Dir(dir)))
	defer server.Close()
	cmd := exec.CommandContext(t.Context(), "node", "--test-reporter=spec", "test/report.mjs")
	cmd.Env = append(os.Environ(), "CONSOLE_URL="+server.URL+"/", "SCREENSHOTS="+t.ArtifactDir())
	cmd.Stdout = t.Output()
	cmd.Stderr = cmd.Stdout
	if err := cmd.Run(); err != nil {
		t.Errorf("report.mjs: %v (it needs Node.js, Chromium and `make check SUITE=console`)", err)
	}
}
