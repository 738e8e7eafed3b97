package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/pawlbroker/pawl/sim/mutants"
)

// mutantBuilder provides a simulator binary for each mutant: a hard link to the combined binary (mutants.Combine), or else
// a build of its own.
type mutantBuilder struct {
	root     string   // of the module
	dir      string   // temporary; holds the binaries
	combined []string // the ids of the mutants in the combined binary
}

// newMutantBuilder builds the combined binary, which can run each mutant with and without assertions.
func (z *zooFlags) newMutantBuilder(root, dir string, list []mutants.Mutant) (*mutantBuilder, error) {
	if !z.asJSON { // a first build takes minutes
		fmt.Fprintln(os.Stderr, "==> Compiling the simulator with the planted bug. The source tree stays unchanged.")
	}
	b := &mutantBuilder{root: root, dir: dir}
	if len(list) == 1 { // a build of its own adds no declarations, so fewer packages recompile
		return b, buildSimulator(root, b.unmutated())
	}
	// The switch for assertions recompiles nearly every package, and seeds with --checks promises run without them anyway.
	if !z.checks.PromisesOnly || z.exploreBudget > 0 {
		list = append(slices.Clone(list), mutants.Mutant{}.WithoutAssertions())
	}
	overlay, ids, err := mutants.Combine(root, dir, list)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		b.combined = append(b.combined, id, mutants.Mutant{ID: id}.WithoutAssertions().ID)
	}
	return b, buildSimulator(root, b.unmutated(), "-overlay", overlay)
}

// unmutated returns the path of the combined binary. Its name is no mutant's id, so it runs without a mutant.
func (b *mutantBuilder) unmutated() string { return filepath.Join(b.dir, "unmutated.exe") }

// build returns the path of a binary that runs with a mutant. The caller removes it.
func (b *mutantBuilder) build(m mutants.Mutant) (string, error) {
	binary := filepath.Join(b.dir, m.ID+".exe")
	if slices.Contains(b.combined, m.ID) {
		return binary, os.Link(b.unmutated(), binary) // the link's name activates the mutant
	}
	overlay, err := m.Overlay(b.root, b.dir)
	if err != nil {
		return "", err
	}
	return binary, buildSimulator(b.root, binary, "-overlay", overlay)
}

// copyBinary copies a mutant's binary into dir under the same name, and returns a path by which a shell can run it.
func copyBinary(binary, dir string) (string, error) {
	content, err := os.ReadFile(binary)
	if err != nil {
		return "", err
	}
	path := filepath.Clean(dir) + "/" + filepath.Base(binary) // Join would drop "./"
	return path, os.WriteFile(path, content, 0o755)
}

// buildSimulator builds pawlsim from the module at root, with further flags for go build.
func buildSimulator(root, binary string, flags ...string) error {
	args := slices.Concat([]string{"build", "-ldflags=-s -w"}, flags, []string{"-o", binary, "./cmd/pawlsim"})
	cmd := exec.Command("go", args...)
	cmd.Dir = root
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build: %w: %s", err, out)
	}
	return nil
}
