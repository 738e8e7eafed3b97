package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/pawlbroker/pawl/broker/host"
)

// readDataDir chooses among log.dirs, log.dir and metadata.log.dir. It never abandons a
// directory with data for an empty one.
func (l *loader) readDataDir(s *Serve) error {
	dirs, hasDirs := l.values["log.dirs"]
	if dir, ok := l.values["log.dir"]; ok && filepath.Clean(dir.value) != filepath.Clean(dirs.value) {
		used := dirs
		if !hasDirs || host.Formatted(dir.value) && !host.Formatted(dirs.value) {
			used = dir
		}
		if hasDirs {
			l.warnings = append(l.warnings, fmt.Sprintf("log.dir and log.dirs differ; using %s from %s", used.value, used.from))
		}
		l.values["log.dirs"] = used
	}
	if s.DataDir = l.text("log.dirs"); strings.Contains(s.DataDir, ",") {
		return fmt.Errorf("%s: %w: log.dirs has more than one directory; set only one", l.values["log.dirs"].from, ErrUnsupported)
	}
	const key = "metadata.log.dir"
	switch dir := cmp.Or(l.text(key), s.DataDir); {
	case filepath.Clean(dir) == filepath.Clean(s.DataDir):
	case l.text("process.roles") == "controller" && !host.Formatted(s.DataDir):
		s.DataDir, l.values["log.dirs"] = dir, l.values[key]
	default:
		l.misleading = append(l.misleading, fmt.Sprintf("%s: %s is not used, because pawl keeps the metadata log in %s; remove it", l.values[key].from, key, s.DataDir))
	}
	return nil
}

// rejectMisleading stops a new node that has a misleading setting. A node that has data
// starts with a warning, since it has run with that setting before.
func (l *loader) rejectMisleading(s *Serve) error {
	if len(l.misleading) > 0 && !host.Formatted(s.DataDir) {
		return fmt.Errorf("%w: %s", ErrUnsupported, l.misleading[0])
	}
	l.warnings = append(l.warnings, l.misleading...)
	return nil
}
