// Command checkchange is the first half of make check-change. It writes an overlay for go build that adds counters to
// the code that differs from a commit, and describes them for the aim command of that build.
package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/pawlbroker/pawl/sim/cli/internal/change"
	"github.com/pawlbroker/pawl/sim/mutants"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 2 {
		return errors.New("usage: checkchange COMMIT DIRECTORY")
	}
	base, dir := args[0], args[1]
	c, err := change.Load(base)
	if err != nil {
		return err
	}
	if len(c.Edits) == 0 {
		c.WriteGaps(os.Stdout)
		return fmt.Errorf("untested: no simulated code differs from %s", base)
	}
	if _, err := (mutants.Mutant{ID: "overlay", Edits: c.Edits}).Overlay(".", dir); err != nil {
		return err
	}
	text, err := json.Marshal(c)
	return errors.Join(err, os.WriteFile(filepath.Join(dir, "change.json"), text, 0o644))
}
