// Package profile stores a user's named connections to clusters. Each profile is a client properties file with
// bootstrap.servers. The current profile is the one that pawl profile use has selected.
package profile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/textfile"
)

const (
	// None is the name that selects no profile.
	None = "none"
	// Variable is the environment variable that overrides the current profile.
	Variable = "PAWL_PROFILE"
	// OnlyByFlag is the annotation of a command that finds its brokers by itself, so that only --profile applies.
	OnlyByFlag = "profile-only-by-flag"

	extension = ".properties"
)

var validName = regexp.MustCompile(`^\w[\w.-]{0,63}$`)

// Store is a directory of profiles.
type Store struct {
	dir string // empty if the user has no home directory
}

// Locate returns the store of the user with this environment.
func Locate(getenv func(string) string) Store {
	fallback := filepath.Join(getenv("HOME"), ".config")
	if runtime.GOOS == "windows" {
		fallback = getenv("APPDATA")
	}
	for _, base := range []string{getenv("XDG_CONFIG_HOME"), fallback} {
		if filepath.IsAbs(base) {
			return Store{filepath.Join(base, "pawl", "profiles")}
		}
	}
	return Store{}
}

// Default returns the name in Variable, or else that of the current profile.
func Default(getenv func(string) string) string {
	return cmp.Or(getenv(Variable), Locate(getenv).Current())
}

func (s Store) path(name string) (string, error) {
	switch {
	case !validName.MatchString(name) || name == None:
		return "", fmt.Errorf("invalid profile name %q: want up to 64 letters, digits, _, . or -, and not %s", name, None)
	case s.dir == "":
		return "", fmt.Errorf("profile %q: there is no home directory; set XDG_CONFIG_HOME to an absolute path", name)
	}
	return filepath.Join(s.dir, name+extension), nil
}

// File returns the path of an existing profile, unless other users have access to it.
func (s Store) File(name string) (string, error) {
	path, err := s.path(name)
	if err != nil {
		return "", err
	}
	info, err := os.Stat(path)
	if err == nil && info.Mode().Perm()&0o077 != 0 && runtime.GOOS != "windows" {
		return "", advice.Errorf("other users have access to profile %q: run `chmod 600 %s`", name, path)
	}
	return path, explain(name, err)
}

func explain(name string, err error) error {
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("unknown profile %q: pawl profile list has the names", name)
	case errors.Is(err, fs.ErrExist):
		return advice.Errorf("profile %q already exists: edit its file, or run `pawl profile delete %[1]s`", name)
	}
	return err
}

// Create writes a new profile and returns its path.
func (s Store) Create(name, content string) (string, error) {
	path, err := s.path(name)
	if err != nil {
		return "", err
	}
	if err := os.MkdirAll(s.dir, 0o700); err != nil {
		return "", err
	}
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return "", explain(name, err)
	}
	_, err = f.WriteString(content)
	if err = errors.Join(err, f.Close()); err != nil {
		os.Remove(path)
	}
	return path, err
}

// Delete removes a profile. If it was the current one, then none is.
func (s Store) Delete(name string) error {
	path, err := s.path(name)
	if err != nil {
		return err
	}
	if err := os.Remove(path); err != nil || s.Current() != name {
		return explain(name, err)
	}
	return s.Use(None)
}

// Names returns the names of all profiles.
func (s Store) Names() (names []string, err error) {
	entries, err := os.ReadDir(s.dir)
	if s.dir == "" || errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if name, ok := strings.CutSuffix(e.Name(), extension); ok {
			names = append(names, name)
		}
	}
	return names, err
}

// Current returns the name of the current profile, or None. It does not fail, because a service may run commands with
// a home directory that it cannot read.
func (s Store) Current() string {
	if s.dir == "" {
		return None
	}
	name, err := os.ReadFile(s.CurrentFile())
	if err != nil {
		return None
	}
	if text, err := textfile.Normalize(name); err == nil {
		name = text
	}
	return cmp.Or(strings.TrimSpace(string(name)), None)
}

// CurrentFile returns the path of the file that names the current profile.
func (s Store) CurrentFile() string { return filepath.Join(s.dir, "current") }

// Use makes a profile, or None, the current one.
func (s Store) Use(name string) error {
	if name == None && s.Current() == None {
		return nil
	}
	if _, err := s.File(name); err != nil && name != None {
		return err
	}
	return os.WriteFile(s.CurrentFile(), []byte(name+"\n"), 0o600)
}
