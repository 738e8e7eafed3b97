package config

import (
	"cmp"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/host"
)

// This file chooses the node's data directories. Kafka has three keys for them: log.dirs lists the
// directories for partitions, log.dir is its fallback, and metadata.log.dir can put the metadata log
// elsewhere. pawl follows Kafka, except where that would make a node leave its data behind and start with an
// empty directory. A directory is called formatted once a node has used it.

// chooseLogDirs settles a difference between log.dir and log.dirs, and stores the result as log.dirs. As in Kafka,
// log.dirs takes precedence. The exception is a node whose data is only in log.dir.
func (l *loader) chooseLogDirs() {
	logDir, hasLogDir := l.values["log.dir"]
	logDirs, hasLogDirs := l.values["log.dirs"]
	if !hasLogDir || slices.EqualFunc(SplitDirs(logDir.value), SplitDirs(logDirs.value), samePath) {
		return
	}
	if !hasLogDirs {
		l.values["log.dirs"] = logDir
		return
	}
	used := logDirs
	if anyFormatted(logDir.value) && !anyFormatted(logDirs.value) {
		used = logDir
	}
	l.warnings = append(l.warnings, fmt.Sprintf("log.dir and log.dirs differ; using %s from %s", used.value, used.source))
	l.values["log.dirs"] = used
}

// readDataDirs sets s.DataDir to the directory for the metadata log, and s.MoreDirs to the others.
func (l *loader) readDataDirs(s *Serve) error {
	l.chooseLogDirs()
	const key = "metadata.log.dir"
	paths := SplitDirs(l.value("log.dirs"))
	// The switch puts metadataDir at the front of paths.
	metadataDir := cmp.Or(l.value(key), paths[0])
	i := slices.IndexFunc(paths, func(path string) bool { return samePath(path, metadataDir) })
	switch {
	case i >= 0: // it is one of log.dirs
		paths = slices.Concat(paths[i:i+1], paths[:i], paths[i+1:])
	// A dedicated controller has no partitions, so it uses only metadata.log.dir, unless log.dirs has
	// data.
	case l.value("process.roles") == "controller" && !slices.ContainsFunc(paths, host.Formatted):
		paths = []string{metadataDir}
		l.values["log.dirs"] = l.values[key]
	case len(paths) == 1 && host.HoldsMetadataLog(paths[0]) && !host.HoldsMetadataLog(metadataDir):
		// The metadata log is in the only entry of log.dirs, where it was put by a release that ignored
		// metadata.log.dir. Go on ignoring the key, or the node would lose that log.
		l.warnings = append(l.warnings, fmt.Sprintf("%s: %s is not used, because the metadata log is already in %s; remove it; "+
			"to put the metadata log on another disk, move that whole directory there while the node is stopped, and change its path in log.dirs", l.values[key].source, key, paths[0]))
	default: // a separate directory, which gets no partitions
		paths = slices.Insert(paths, 0, metadataDir)
		s.MetadataOnly = true
	}
	s.DataDir = paths[0]
	if len(paths) > 1 {
		s.MoreDirs = paths[1:]
	}
	if s.DataDir == "" {
		return fmt.Errorf("%s: %w: log.dirs names no directory", l.values["log.dirs"].source, ErrValue)
	}
	if err := host.CheckDistinct(paths); err != nil {
		return fmt.Errorf("%s: %w: %w", cmp.Or(l.values["log.dirs"].source, l.values[key].source), ErrValue, err)
	}
	return l.checkVolumes(s)
}

// SplitDirs returns the directories in a value of log.dirs. A value that names none stands for the
// working directory, which it returns as "".
func SplitDirs(list string) (paths []string) {
	for path := range strings.SplitSeq(list, ",") {
		if path = strings.TrimSpace(path); path != "" {
			paths = append(paths, path)
		}
	}
	if len(paths) == 0 {
		return []string{""}
	}
	return paths
}

func samePath(a, b string) bool {
	absA, errA := filepath.Abs(a)
	absB, errB := filepath.Abs(b)
	return a == b || errA == nil && errB == nil && absA == absB
}

// anyFormatted reports whether a node has used any directory in a value of log.dirs.
func anyFormatted(list string) bool { return slices.ContainsFunc(SplitDirs(list), host.Formatted) }

// isFormatted reports whether the node has used any of its data directories.
func (s *Serve) isFormatted() bool {
	return host.Formatted(s.DataDir) || slices.ContainsFunc(s.MoreDirs, host.Formatted)
}

// rejectUnsafeSettings handles l.unsafeSettings, the settings that pawl cannot honor although the operator probably
// relies on them. For a new node, the first is an error. A node with a formatted directory has already run
// with them, so it gets only warnings and still starts after an upgrade.
func (l *loader) rejectUnsafeSettings(s *Serve) error {
	if len(l.unsafeSettings) > 0 && !s.isFormatted() {
		return fmt.Errorf("%w: %s", ErrUnsupported, l.unsafeSettings[0])
	}
	l.warnings = append(l.warnings, l.unsafeSettings...)
	l.unsafeSettings = nil
	return nil
}

// resolveCordon makes the paths of a static cordon absolute, as the node makes those of log.dirs.
func (l *loader) resolveCordon() {
	s := l.values[metadata.CordonConfig]
	paths := metadata.CordonedPaths(s.value)
	for i, path := range paths {
		if abs, err := filepath.Abs(path); err == nil { // otherwise the node rejects it
			paths[i] = abs
		}
	}
	if len(paths) > 0 {
		s.value = strings.Join(paths, ",")
		l.values[s.key] = s
	}
}
