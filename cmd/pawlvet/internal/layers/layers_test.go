package layers

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The module as it is keeps to the map.
func TestModuleKeepsItsLayers(t *testing.T) {
	root, err := Root(cwd(t))
	if err != nil {
		t.Fatal(err)
	}
	pkgs, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	if len(pkgs) < 30 {
		t.Errorf("found %d packages below %s: that cannot be all", len(pkgs), root)
	}
	for _, finding := range Check(pkgs) {
		t.Error(finding)
	}
}

func cwd(t *testing.T) string {
	dir, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestLoadTellsTestsFromTheRest(t *testing.T) {
	root := t.TempDir()
	for name, text := range map[string]string{
		"go.mod":                    "module " + Module,
		"storage/log.go":            "package storage\n\nimport \"fmt\"\n",
		"storage/log_windows.go":    "package storage\n\nimport \"os\"\n",
		"storage/log_test.go":       "package storage_test\n\nimport \"testing\"\n",
		"storage/testdata/ours.go":  "package broken\n\nimport \"net\"\n",
		"broker/server/tcp/conn.go": "package tcp\n",
		"workloads/other/go.mod":    "module other\n",
		"workloads/other/main.go":   "package main\n",

		"workloads/e2e/go.mod":        "module " + Module + "/workloads/e2e",
		"workloads/e2e/bench/main.go": "package main\n",
	} {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	pkgs, err := Load(root)
	if err != nil {
		t.Fatal(err)
	}
	const want = "[{broker/server/tcp [] []} {storage [fmt os] [testing]} {workloads/e2e/bench [] []}]"
	for i := range pkgs {
		pkgs[i].Path = Name(pkgs[i].Path)
	}
	if got := fmt.Sprint(pkgs); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

func pkg(name string, imports ...string) Package {
	p := Package{Path: Module + "/" + name}
	for _, imp := range imports {
		if !isThirdParty(imp) && imp != "fmt" {
			imp = Module + "/" + imp
		}
		p.Imports = append(p.Imports, imp)
	}
	return p
}

func TestPlantedViolationsAreFound(t *testing.T) {
	test := pkg("storage")
	test.TestImports = []string{Module + "/broker/metadata"}
	judge := pkg("linearizability/porcupinemodels")
	judge.TestImports = []string{Module + "/storage/record"}
	for _, c := range []struct {
		what string
		pkg  Package
		want string
	}{
		{"a state machine that imports its host", pkg("broker/partition/replica", "broker/server/host"), "broker/partition/replica imports broker/server/host: not allowed"},
		{"a state machine that imports its neighbour", pkg("broker/partition/replica", "broker/partition"), "broker/partition/replica imports broker/partition: not allowed"},
		{"a codec that imports the replica", pkg("broker/wire", "broker/partition/replica"), "broker/wire imports broker/partition/replica: not allowed"},
		{"a replica below the codec", pkg("broker/partition/producer", "broker/partition/replica"), "broker/partition/producer imports broker/partition/replica: not allowed"},
		{"a replica that knows requests", pkg("broker/partition/replica", "broker/wire"), "broker/partition/replica imports broker/wire: forbidden"},
		{"quorum that knows Kafka", pkg("broker/quorum", "broker/metadata"), "broker/quorum imports broker/metadata: not allowed"},
		{"storage that knows brokers", pkg("storage", "broker/metadata"), "storage imports broker/metadata: forbidden"},
		{"a storage test that knows brokers", test, "a test of storage imports broker/metadata: forbidden"},
		{"a simulator with sockets", pkg("sim/simnet", "broker/server/tcp"), "sim/simnet imports broker/server/tcp: forbidden"},
		{"a simulator with real time", pkg("sim", "broker/server/host"), "sim imports broker/server/host: forbidden"},
		{"a judge who knows the accused", judge, "a test of linearizability/porcupinemodels imports storage/record: forbidden"},
		{"a core that knows the simulator", pkg("broker", "sim"), "broker imports sim: forbidden"},
		{"a package in a new tree", pkg("util", "storage"), "util: in no layer"},
		{"a new state machine that imports the node", pkg("broker/internal/new", "broker"), `layer "state machines" is below "node"`},
		{"a core with a real object store", pkg("broker/partition/tier", "internal/objstore/backend"), "not allowed"},
		{"a core with a Kafka client", pkg("broker", "broker/kclient"), "not allowed"},
		{"a core with TLS", pkg("broker/wire/transport", "broker/server/security"), "not allowed"},
		{"a core that knows its checkers", pkg("broker/coordinator/group", "linearizability/model"), "not allowed"},
		{"a partition that calls the controller", pkg("broker/partition/internal/move", "broker/controller"), "forbidden"},
		{"a simulated client with sockets", pkg("broker/backup", "broker/server/franz"), "not allowed"},
		{"a simulator with the real server", pkg("sim/internal/cluster", "broker/server/standalone"), "not allowed"},
		{"a simulated disk that knows brokers", pkg("sim/simdisk", "broker/metadata"), "not allowed"},
		{"a server that links the HTTP routes", pkg("broker/server/standalone", "broker/server/admin"), "not allowed"},
		{"a checker that uses what it checks", pkg("sim/internal/checker/replication", "broker/partition/replica"), "not allowed by the checker's list"},
		{"a checker that uses another", pkg("sim/internal/checker/ownership", "sim/internal/checker/liveness"), "not allowed by the checker's list"},
		{"a workload that knows the server", pkg("workloads/load", "broker/server/standalone"), "a workload uses only its Client"},
		{"a foundation that knows storage", pkg("internal/sys/ports", "storage/record"), "internal imports no other top-level folder"},
		{"a dependency the core may not have", pkg("broker/wire", "github.com/spf13/cobra"), "not a dependency of the core"},
	} {
		findings := strings.Join(Check([]Package{c.pkg}), "\n")
		if !strings.Contains(findings, c.want) {
			t.Errorf("%s: found %q, want %q", c.what, findings, c.want)
		}
	}
}

func TestTopLevelFoldersMustNotImportEachOther(t *testing.T) {
	there, back := pkg("maelstrom", "workloads/load"), pkg("workloads/kafkaclient", "maelstrom/internal/mesh")
	for _, p := range []Package{there, back} {
		if findings := Check([]Package{p}); len(findings) > 0 {
			t.Errorf("%s alone: %q", Name(p.Path), findings)
		}
	}
	const want = "workloads/kafkaclient imports maelstrom/internal/mesh, and maelstrom imports workloads/load: two top-level folders must not import each other"
	if got := Check([]Package{there, back}); !slices.Equal(got, []string{want}) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestAllowedArrowsAreNotReported(t *testing.T) {
	for _, p := range []Package{
		pkg("broker/partition/replica", "storage/record", "internal/assert", "fmt"),
		pkg("broker/partition", "broker/partition/replica", "broker/wire", "github.com/twmb/franz-go/pkg/kmsg"),
		pkg("broker/server/tcp", "broker/wire", "golang.org/x/sys/unix"),
		pkg("broker/server/host/internal/new", "broker", "github.com/spf13/cobra"),
		pkg("storage/internal/new", "storage/vfs"),
		pkg("sim/internal/checker/ownership", "broker/clock", "sim/internal/checks"),
	} {
		if findings := Check([]Package{p}); len(findings) > 0 {
			t.Errorf("%s: %q", Name(p.Path), findings)
		}
	}
}

func TestAWholeModuleShowsUnusedPatterns(t *testing.T) {
	findings := Check([]Package{pkg("broker"), pkg("storage"), pkg("sim")})
	if !slices.ContainsFunc(findings, func(f string) bool {
		return strings.HasPrefix(f, "storage/record: matches no package")
	}) {
		t.Errorf("a pattern without a package was not found in %q", findings)
	}
}
