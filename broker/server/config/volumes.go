package config

// This file keeps the data of a node in pawl's container images on a volume. Compose files that were written for an
// image of Kafka mount theirs at that image's data directory, and often do not name it in log.dirs.

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/host"
)

const (
	// imageVariable is set in pawl's container images, and imageDataDir is their default for log.dirs.
	imageVariable = "IN_PAWL_IMAGE"
	imageDataDir  = "/var/lib/pawl/data"
)

// imageDataDirs are the defaults of pawl's, Confluent's, Bitnami's and Apache's images. The Dockerfile creates them,
// because a new volume takes its owner from the image.
var imageDataDirs = []string{imageDataDir, "/var/lib/kafka/data", bitnamiVolume + "/data", "/tmp/kraft-combined-logs", "/tmp/kafka-logs"}

// anonymousVolume matches the source of a volume that the engine has created for one container.
var anonymousVolume = regexp.MustCompile(`/[0-9a-f]{64}(/_data)?$`)

// mountTable says for each mount point whether a new container would find its files again.
type mountTable map[string]bool

// parseMounts reads the format of /proc/self/mountinfo.
func parseMounts(mountinfo string) mountTable {
	mounts := mountTable{}
	for line := range strings.Lines(mountinfo) {
		if fields := strings.Fields(line); len(fields) > 4 {
			source, point := fields[3], strings.ReplaceAll(fields[4], `\040`, " ")
			isNewTmpfs := source == "/" && strings.Contains(line, " - tmpfs ")
			mounts[point] = point != "/" && !isNewTmpfs && !anonymousVolume.MatchString(source)
		}
	}
	return mounts
}

// pointOf returns the mount point that holds a path, which need not exist.
func (m mountTable) pointOf(path string) string {
	path, _ = filepath.Abs(path) // the node reports an error when it opens the directory
	for ; ; path = filepath.Dir(path) {
		if target, err := filepath.EvalSymlinks(path); err == nil {
			path = target
		}
		if _, ok := m[path]; ok || path == filepath.Dir(path) {
			return path
		}
	}
}

// isOnDataVolume reports whether a directory is on a volume that is meant for data. One at /tmp is scratch space.
func (m mountTable) isOnDataVolume(dir string) bool {
	point := m.pointOf(dir)
	return m[point] && point != "/tmp"
}

// chooseVolume replaces the image's default for log.dirs by the directory that has the node's data, or for a new node
// by the first that is on a volume.
func (l *loader) chooseVolume(imageDefault setting) {
	isDefault := imageDefault.value == imageDataDir && l.values["log.dirs"] == imageDefault
	if len(l.mounts) == 0 || !isDefault || host.Formatted(imageDataDir) {
		return
	}
	dirs := imageDataDirs
	if logDir := l.values["log.dir"].value; logDir != "" {
		dirs = slices.Concat(dirs[:1], []string{logDir}, dirs[1:])
	}
	i := slices.IndexFunc(dirs, hasPawlData)
	if i < 0 {
		i = slices.IndexFunc(dirs, l.mounts.isOnDataVolume)
	}
	if i > 0 {
		l.values["log.dirs"] = setting{"log.dirs", dirs[i], "the volume " + l.mounts.pointOf(dirs[i])}
	}
}

// checkVolumes warns about each data directory that ends with the container. It rejects a new node that would write to
// the container's own file system or anonymous volume although a volume for data is mounted.
func (l *loader) checkVolumes(s *Serve) error {
	if len(l.mounts) == 0 {
		return nil
	}
	if dir := l.value("pawl.journal.dir"); dir != "" && !l.mounts[l.mounts.pointOf(dir)] {
		l.warnings = append(l.warnings, fmt.Sprintf("pawl.journal.dir=%s is on no named volume, so the journal ends with this container, "+
			"and the next one may not start; mount a volume there", dir))
	}
	volume := slices.IndexFunc(imageDataDirs, l.mounts.isOnDataVolume)
	for _, dir := range append([]string{s.DataDir}, s.MoreDirs...) {
		point := l.mounts.pointOf(dir)
		if l.mounts[point] {
			continue
		}
		problem := fmt.Sprintf("the data directory %s is on no named volume, so its records end with this container", dir)
		isOfContainer := point == "/" || point == filepath.Dir(imageDataDir)
		if volume >= 0 && isOfContainer && !s.isFormatted() {
			variable := "PAWL_LOG_DIRS"
			if dir == l.value("metadata.log.dir") {
				variable = "PAWL_METADATA_LOG_DIR"
			}
			return fmt.Errorf("%w: %s; mount a volume there, or use the one at %s with %s=%s",
				ErrValue, problem, l.mounts.pointOf(imageDataDirs[volume]), variable, imageDataDirs[volume])
		}
		l.warnings = append(l.warnings, problem+"; see docs/start/containers.md")
	}
	return nil
}

// hasPawlData is like host.Formatted, but false for a directory of Kafka, which has a meta.properties too.
func hasPawlData(dir string) bool {
	return exists(filepath.Join(dir, "identity")) || exists(filepath.Join(dir, "quorum"))
}
