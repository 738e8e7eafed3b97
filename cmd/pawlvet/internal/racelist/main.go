// Command racelist prints the packages that CI tests with the race detector: those
// of the pawl command, except the ones that the simulator runs and that pawlvet
// keeps free of goroutines. The load generators in workloads are left to `make race`,
// because their tests are slow and they are no part of a broker.
package main

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/cmd/pawlvet/internal/determinism"
	"github.com/pawlbroker/pawl/cmd/pawlvet/internal/layers"
)

func main() {
	pkgs, err := racePackages()
	if err != nil {
		fmt.Fprintln(os.Stderr, "racelist:", err)
		os.Exit(2)
	}
	fmt.Println(strings.Join(pkgs, "\n"))
}

func racePackages() ([]string, error) {
	product, err := dependencies("cmd/pawl/...")
	if err != nil {
		return nil, err
	}
	simulated, err := dependencies("sim")
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(product, func(pkg string) bool {
		name := layers.Name(pkg)
		isLoad := strings.HasPrefix(name, "workloads/") && !strings.HasPrefix(name, "workloads/chaos/")
		return isLoad || determinism.Covers(name) && slices.Contains(simulated, pkg)
	}), nil
}

// dependencies returns the module's packages that match pattern or are imported by a match.
func dependencies(pattern string) ([]string, error) {
	cmd := exec.Command("go", "list", "-deps", "-f", "{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}", layers.Module+"/"+pattern)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("go list %s: %w", pattern, err)
	}
	return slices.Sorted(strings.FieldsSeq(string(out))), nil
}
