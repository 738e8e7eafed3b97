package cli

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"

	"github.com/pawlbroker/pawl/sim/zoo"
)

// This file builds the simulator binaries for pawlsim zoo, which needs one for each mutant (a patch that puts a
// known bug into the broker). The patched sources reach the compiler through go build -overlay.
//
// A build takes longer than most mutants take to detect, so most are compiled into one combined binary. At its
// start, that binary looks at its own file name: as ID.exe it activates the mutant with that id, and under any
// other name none. A hard link thus selects a mutant. A mutant that changes more than function bodies cannot be
// combined, and gets a build of its own.

// mutantBuilder provides a simulator binary for each mutant.
type mutantBuilder struct {
	root     string   // of the module
	dir      string   // temporary; holds the binaries
	combined []string // the ids of the mutants in the combined binary
}

// newMutantBuilder builds the combined binary. It includes a second variant of each mutant, with the broker's
// assertions disabled, for the case that an assertion fails before a checker can detect the bug.
func newMutantBuilder(root, dir string, mutants []zoo.Mutant) (*mutantBuilder, error) {
	variants := slices.Clone(mutants)
	for _, m := range mutants {
		variants = append(variants, m.WithoutAssertions())
	}
	overlay, ids, err := zoo.Combine(root, dir, variants)
	if err != nil {
		return nil, err
	}
	b := &mutantBuilder{root: root, dir: dir, combined: ids}
	return b, buildSimulator(root, b.unmutated(), "-overlay", overlay)
}

// unmutated returns the path of the combined binary. Its name is no mutant's id, so it runs without a mutant.
func (b *mutantBuilder) unmutated() string { return filepath.Join(b.dir, "unmutated.exe") }

// build returns the path of a binary that runs with a mutant. The caller removes it.
func (b *mutantBuilder) build(m zoo.Mutant) (string, error) {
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
