package mutate

import (
	"fmt"
	"os/exec"
	"slices"
	"strings"
)

// assertPackage is in both programs, but the simulator needs it to observe a run.
const assertPackage = "internal/assert"

// Packages returns the packages that can be mutated, relative to the module at root: those under broker, storage and
// internal that both pawl and pawlsim import.
func Packages(root string) ([]string, error) {
	product, err := dependencies(root, "./cmd/pawl")
	if err != nil {
		return nil, err
	}
	simulated, err := dependencies(root, "./cmd/pawlsim")
	if err != nil {
		return nil, err
	}
	var pkgs []string
	for _, path := range simulated {
		name, inModule := strings.CutPrefix(path, module)
		top, _, _ := strings.Cut(name, "/")
		isProduct := inModule && slices.Contains([]string{"broker", "storage", "internal"}, top) && slices.Contains(product, path)
		if isProduct && name != assertPackage {
			pkgs = append(pkgs, name)
		}
	}
	slices.Sort(pkgs)
	return pkgs, nil
}

func dependencies(root, program string) ([]string, error) {
	var stderr strings.Builder
	cmd := exec.Command("go", "list", "-deps", program)
	cmd.Dir, cmd.Stderr = root, &stderr
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("list the imports of %s in %s: %w: %s", program, root, err, strings.TrimSpace(stderr.String()))
	}
	return strings.Fields(string(out)), nil
}
