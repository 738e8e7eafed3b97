package cli

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// buildVariants validates --build, and returns a variant for each binary.
func (c *compareFlags) buildVariants() (variants []variant, err error) {
	for _, text := range c.builds {
		name, path, _ := strings.Cut(text, "=")
		if name == "" || path == "" || slices.ContainsFunc(variants, func(v variant) bool { return v.values[0] == name }) {
			return nil, fmt.Errorf("%w: --build %q: want NAME=PATH, with a name of its own", errUsage, text)
		}
		if filepath.Base(path) == path {
			path = "./" + path // a file, not a command on the PATH
		}
		if _, err := exec.LookPath(path); err != nil {
			return nil, fmt.Errorf("%w: --build %s: %w", errUsage, text, err)
		}
		variants = append(variants, variant{runOptions: c.runOptions, values: []string{name}, binary: path})
	}
	return variants, nil
}

// pairing verifies that all builds run the same experiment. It holds the first build's value of each setting, by the
// values of --vary, the seed and the setting's name. A build may have settings that the others lack.
type pairing map[string]string

func (p pairing) add(v variant, rep *runReport) error {
	if v.binary == "" {
		return nil
	}
	settings := strings.Fields(rep.Config)
	if m := rep.Measurements; m != nil {
		settings = append(settings, fmt.Sprint("offered records=", m.Offered))
	}
	for _, setting := range settings {
		name, value, _ := strings.Cut(setting, "=")
		key := fmt.Sprintln(v.values[1:], rep.Seed, name)
		if first, ok := p[key]; ok && first != value {
			return fmt.Errorf("seed %d has %s, and %s in an earlier build", rep.Seed, setting, first)
		}
		p[key] = value
	}
	return nil
}
