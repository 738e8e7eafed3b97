package mutate

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
)

// Build compiles the main package pkg with the mutants. It leaves out those that do not compile, and marks them as Invalid.
func (s *Source) Build(pkg, binary string) error {
	for {
		if err := s.writeOverlay(); err != nil {
			return err
		}
		out, err := s.compile("build", pkg, binary)
		if err == nil {
			return nil
		}
		if !s.invalidate(out) {
			return fmt.Errorf("build %s: %w: %s", pkg, err, out)
		}
	}
}

// BuildTests compiles the tests of pkg with the mutants of the last Build. It writes no binary if pkg has no tests. In
// the binary, mutantswitch.MutantVariable selects the mutant.
func (s *Source) BuildTests(pkg, binary string) error {
	if out, err := s.compile("test -c -vet=off", pkg, binary); err != nil {
		return fmt.Errorf("build the tests of %s: %w: %s", pkg, err, out)
	}
	return nil
}

func (s *Source) compile(command, pkg, binary string) (output string, err error) {
	args := append(strings.Fields(command), "-ldflags=-s -w", "-trimpath", "-buildvcs=false", "-overlay", s.overlayFile(), "-o", binary, "./"+pkg)
	cmd := exec.Command("go", args...)
	cmd.Dir = s.root
	out, err := cmd.CombinedOutput()
	return string(out), err
}

func (s *Source) overlayFile() string { return filepath.Join(s.dir, "overlay.json") }

// writeOverlay writes the rewritten files, and the file that lists them for the toolchain's -overlay flag.
func (s *Source) writeOverlay() error {
	assertions, err := withSilentAssertions(s.root)
	if err != nil {
		return err
	}
	texts := map[string][]byte{assertFile: assertions}
	for _, f := range s.files {
		if text := f.rewritten(s.Mutants); text != nil {
			texts[f.name] = text
		}
	}
	overlay := struct{ Replace map[string]string }{map[string]string{}}
	for name, text := range texts {
		copied := filepath.Join(s.dir, name)
		overlay.Replace[filepath.Join(s.root, name)] = copied
		if err := errors.Join(os.MkdirAll(filepath.Dir(copied), 0o755), os.WriteFile(copied, text, 0o644)); err != nil {
			return err
		}
	}
	text, err := json.Marshal(overlay)
	if err != nil {
		return err
	}
	return os.WriteFile(s.overlayFile(), text, 0o644)
}

var compileError = regexp.MustCompile(`(?m)^(\S.*?\.go):(\d+):`)

// invalidate marks the mutants that may have caused the compiler's errors, and reports whether there were any.
func (s *Source) invalidate(output string) bool {
	var suspects []*Mutant
	for _, match := range compileError.FindAllStringSubmatch(output, -1) {
		path := match[1]
		if !filepath.IsAbs(path) {
			path = filepath.Join(s.root, path)
		}
		line, _ := strconv.Atoi(match[2])
		suspects = append(suspects, s.suspects(path, line)...)
	}
	for _, m := range suspects {
		m.Invalid = true
	}
	return len(suspects) > 0
}

// suspects returns the valid mutants at a line of a source file or its copy. If there are none, as for a missing return
// statement, it returns those of the whole function.
func (s *Source) suspects(path string, line int) []*Mutant {
	var atLine, inFunc []*Mutant
	for i := range s.Mutants {
		m := &s.Mutants[i]
		if m.Invalid || !m.funcLines.Contains(line) {
			continue
		}
		if path != filepath.Join(s.root, m.File) && path != filepath.Join(s.dir, m.File) {
			continue
		}
		inFunc = append(inFunc, m)
		if m.Lines.Contains(line) {
			atLine = append(atLine, m)
		}
	}
	if len(atLine) > 0 {
		return atLine
	}
	return inFunc
}

const assertFile = "internal/assert/assert.go"

var errAssert = errors.New("cannot disable assertions: internal/assert has changed")

// withSilentAssertions returns the text of assertFile, changed to let package mutantswitch suppress the panic of an assertion.
func withSilentAssertions(root string) ([]byte, error) {
	const old = "	if !ok {\n"
	text, err := os.ReadFile(filepath.Join(root, assertFile))
	if err != nil {
		return nil, err
	}
	if strings.Count(string(text), old) != 1 {
		return nil, errAssert
	}
	s := strings.Replace(string(text), old, "	if !ok && !mutantswitch.Silent(what) {\n", 1)
	return []byte(strings.Replace(s, "package assert\n", "package assert"+importSwitch+"\n", 1)), nil
}
