package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

const maxConfigFiles = 1000

// Config is what pawl takes from a krb5.conf and the files that it includes.
type Config struct {
	// IncludeErr is the first failure to include a file. The other files have been read.
	IncludeErr error

	relations  []relation // in the order of the files
	missingDir string     // an includedir that does not exist, as when a container has only the main file
}

// relation is one setting. block is the name of the braces around it, or empty.
type relation struct{ section, block, key, value string }

// ParseConfig reads the text of a krb5.conf, and follows no includes.
func ParseConfig(text string) (c Config) {
	c.parse(text, func(string, bool) {})
	return c
}

// kdcKeys are the settings of a realm. master_kdc is the former name of primary_kdc.
var kdcKeys = []string{"kdc", "primary_kdc", "master_kdc"}

var includeLine = regexp.MustCompile(`^include(dir)?\s+(.*\S)`)

// parse adds the relations of one file. The file serves other programs too, so it skips the lines that it has no use for.
// The library's parser rejects values that current systems have.
func (c *Config) parse(text string, include func(path string, isDir bool)) {
	var section, lastKey string
	var blocks []string // the names of the open braces
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(line, "=")
		value, _, _ = strings.Cut(value, "#")
		key, value = strings.Trim(key, "* \t\r\n"), strings.Trim(value, "\" \t\r\n")
		switch directive := includeLine.FindStringSubmatch(line); {
		case directive != nil:
			include(directive[2], directive[1] != "")
		case key == "" || key[0] == '#' || key[0] == ';':
		case key[0] == '[':
			section, _, _ = strings.Cut(key[1:], "]")
			blocks = nil
		case key[0] == '}':
			blocks = blocks[:max(len(blocks)-1, 0)]
		case key[0] == '{':
			blocks = append(blocks, cmp.Or(lastKey, "unnamed"))
		case value == "{":
			blocks = append(blocks, key)
		case value == "" && key != qualifyKey:
			lastKey = key
		case len(blocks) == 0 && (section == "libdefaults" || section == "domain_realm"), len(blocks) == 1 && section == "realms" && slices.Contains(kdcKeys, key):
			c.relations = append(c.relations, relation{section, strings.Join(blocks, ""), key, value})
		}
	}
}

// Text returns the settings as one krb5.conf without includes, which earlier releases can read too.
func (c Config) Text() (text []byte) {
	for _, r := range c.relations {
		line := fmt.Sprintf(` %s = "%s"`, r.key, r.value)
		if r.section == "realms" {
			line = fmt.Sprintf(" %s = {\n%s\n}", r.block, line)
		}
		text = fmt.Appendf(text, "[%s]\n%s\n", r.section, line)
	}
	return text
}

// values returns those of a key. Where only one is needed, the first counts.
func (c Config) values(section, block, key string) (values []string) {
	for _, r := range c.relations {
		if r.section == section && r.block == block && strings.EqualFold(r.key, key) {
			values = append(values, r.value)
		}
	}
	return values
}

func (c Config) setting(key string) string { return cmp.Or(c.values("libdefaults", "", key)...) }

func (c Config) isOff(key string) bool {
	return slices.Contains([]string{"false", "no", "n", "nil", "off", "0"}, strings.ToLower(c.setting(key)))
}

// DefaultRealm returns default_realm, or "".
func (c Config) DefaultRealm() string { return c.setting("default_realm") }

// ReadConfig reads a list of files and directories, as in KRB5_CONFIG. One of them must exist.
func ReadConfig(list string, read func(path string) ([]byte, error)) (Config, error) {
	r := configReader{read: read}
	paths := filepath.SplitList(list)
	var missing []error
	for _, path := range paths {
		info, err := os.Stat(path)
		if err = r.add(path, err == nil && info.IsDir(), nil); errors.Is(err, fs.ErrNotExist) {
			missing = append(missing, err)
		} else if err != nil {
			return Config{}, err
		}
	}
	if len(missing) == len(paths) {
		return Config{}, cmp.Or(missing...)
	}
	return r.Config, nil
}

type configReader struct {
	Config
	read  func(path string) ([]byte, error)
	files int
}

// includedName matches the files of a directory that MIT Kerberos reads, which leaves out editors' backups.
var includedName = regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)

// add reads a file or a directory, which parents have included in turn.
func (r *configReader) add(path string, isDir bool, parents []string) error {
	include := func(child string, isDir bool) {
		err := r.add(child, isDir, append(parents, path))
		if isDir && errors.Is(err, fs.ErrNotExist) {
			r.missingDir = child
		} else if err != nil && r.IncludeErr == nil {
			r.IncludeErr = fmt.Errorf("%s includes %s: %w", path, child, err)
		}
	}
	r.files++
	switch {
	case slices.Contains(parents, path):
		return errors.New("the includes form a cycle")
	case r.files > maxConfigFiles:
		return fmt.Errorf("there are more than %d files", maxConfigFiles)
	case isDir:
		entries, err := os.ReadDir(path)
		for _, e := range entries {
			child := filepath.Join(path, e.Name())
			info, err := os.Stat(child) // a link to /dev/null is the usual way to disable a file
			if includedName.MatchString(e.Name()) && (err != nil || info.Mode().IsRegular()) {
				include(child, false)
			}
		}
		return err
	}
	text, err := r.read(path)
	r.parse(string(text), include)
	return err
}
