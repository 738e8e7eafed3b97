package storage

// A crash during a salvage leaves either the old store or the new one:
//   - The salvage first writes its new files to stagingDir.
//   - It commits by writing the manifest, which lists the old files to replace.
//   - completeSalvage moves those old files to a numbered directory in salvagedDir, where they are kept
//     for the operator. It then moves the new files into place, and removes the manifest.
//
// As long as the manifest exists, completeSalvage can be repeated after a crash.

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	salvagedDir  = "salvaged"
	stagingDir   = salvagedDir + "/new"
	manifestName = salvagedDir + "/manifest"
)

// A salvageManifest lists the old files that a salvage replaces, and the directory to which they are moved.
type salvageManifest struct {
	dir      string
	replaced []string
}

func (m salvageManifest) encode() []byte {
	return []byte(strings.Join(append([]string{m.dir}, m.replaced...), "\n"))
}

// readManifest returns the manifest of an interrupted salvage, or nil. A corrupt one is
// ignored: the files that are in place can be salvaged again.
func readManifest(fsys vfs.FS) (*salvageManifest, error) {
	payload, err := checkpoint.Read(tolerantFS{fsys}, manifestName)
	if errors.Is(err, fs.ErrNotExist) || isCorruptionError(err) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	lines := strings.Split(string(payload), "\n")
	// Also ignore a manifest whose directory is not in salvagedDir, or whose paths leave the data
	// directory.
	hasInvalidPath := slices.ContainsFunc(lines, func(name string) bool { return !fs.ValidPath(name) })
	if path.Dir(lines[0]) != salvagedDir || hasInvalidPath {
		return nil, nil
	}
	return &salvageManifest{lines[0], lines[1:]}, nil
}

// nextSalvageDir returns the directory for the old files of a new salvage. It is numbered after those of
// earlier salvages.
func nextSalvageDir(fsys vfs.FS) (string, error) {
	names, err := fsys.List(salvagedDir)
	if err != nil {
		return "", fmt.Errorf("list %s: %w", salvagedDir, err)
	}
	last := 0
	for _, name := range names {
		// 30 bits keep last+1 within an int on every platform.
		if n, err := strconv.ParseUint(name, 10, 30); err == nil {
			last = max(last, int(n))
		}
	}
	return path.Join(salvagedDir, strconv.Itoa(last+1)), nil
}

// resetStagingDir durably creates the logs directory and an empty staging directory.
func resetStagingDir(fsys vfs.FS) error {
	for _, dir := range []string{logsDir, salvagedDir, stagingDir} {
		if err := fsys.Mkdir(dir); err != nil {
			return fmt.Errorf("create %s: %w", dir, err)
		}
	}
	// Make the removal of an earlier manifest durable before anything is staged. If a crash brought that
	// manifest back, it would install this salvage's unfinished files.
	if err := syncDirs(fsys, "", salvagedDir); err != nil {
		return err
	}
	names, err := fsys.List(stagingDir)
	for i := 0; i < len(names) && err == nil; i++ {
		err = fsys.Remove(path.Join(stagingDir, names[i]))
	}
	if err != nil {
		return fmt.Errorf("empty %s: %w", stagingDir, err)
	}
	return nil
}

// storePath returns the path at which a store keeps a file with this base name, or "" if it keeps none.
func storePath(name string) string {
	_, _, _, _, isSegment := parseSegmentName(name)
	switch {
	case isSegment:
		return path.Join(logsDir, name)
	case strings.HasSuffix(name, ".journal"):
		return path.Join(journalDir, name)
	case name == checkpointName || name == baseName:
		return name
	}
	return ""
}

// completeSalvage installs the files of a committed salvage, if there is one. The old checkpoint is the
// first file moved out and the new one is the last moved in. In between the directory has no checkpoint,
// so releases that know nothing of salvages reject it.
func completeSalvage(fsys vfs.FS) error {
	m, err := readManifest(fsys)
	if m == nil {
		return err
	}
	assert.Reached("storage: salvage committed")
	if err := fsys.Mkdir(m.dir); err != nil {
		return fmt.Errorf("create %s: %w", m.dir, err)
	}
	if err := syncDirs(fsys, salvagedDir); err != nil {
		return err
	}
	takeJournal := journaldir.Of(fsys).Own
	if m.dir == awaitedDir {
		takeJournal = journaldir.Of(fsys).Await
	}
	if err := takeJournal(); err != nil {
		return err
	}
	if err := fsys.Mkdir(journalDir); err != nil {
		return fmt.Errorf("create %s: %w", journalDir, err)
	}
	kept, err := fsys.List(m.dir)
	if err != nil {
		return fmt.Errorf("list %s: %w", m.dir, err)
	}
	// Skip the files that an interrupted attempt has already moved: their names may belong to new files
	// now.
	for _, name := range m.replaced {
		if _, moved := slices.BinarySearch(kept, path.Base(name)); !moved {
			if err := moveIfPresent(fsys, name, path.Join(m.dir, path.Base(name))); err != nil {
				return err
			}
		}
	}
	if err := syncDirs(fsys, m.dir, "", journalDir, logsDir); err != nil {
		return err
	}
	if err := installStaged(fsys, m.dir); err != nil {
		return err
	}
	if err := fsys.Remove(manifestName); err != nil {
		return fmt.Errorf("remove %s: %w", manifestName, err)
	}
	if err := fsys.Remove(stagingDir); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("remove %s: %w", stagingDir, err)
	}
	return syncDirs(fsys, salvagedDir)
}

// installStaged moves the staged files to their places in the store, the checkpoint last. Staged files that
// are not part of a store, such as the report, go to keptDir.
func installStaged(fsys vfs.FS, keptDir string) error {
	staged, err := fsys.List(stagingDir)
	if err != nil {
		return fmt.Errorf("list %s: %w", stagingDir, err)
	}
	for _, name := range staged {
		to := storePath(name)
		if to == "" {
			to = path.Join(keptDir, name)
		}
		if name != checkpointName {
			if err := moveIfPresent(fsys, path.Join(stagingDir, name), to); err != nil {
				return err
			}
		}
	}
	if err := syncDirs(fsys, journalDir, logsDir, keptDir); err != nil {
		return err
	}
	if err := moveIfPresent(fsys, path.Join(stagingDir, checkpointName), checkpointName); err != nil {
		return err
	}
	return syncDirs(fsys, "", stagingDir)
}

// moveIfPresent renames a file unless it is gone.
func moveIfPresent(fsys vfs.FS, from, to string) error {
	err := fsys.Rename(from, to)
	if errors.Is(err, syscall.EXDEV) {
		err = moveAcrossVolumes(fsys, from, to)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("move %s to %s: %w", from, to, err)
	}
	return nil
}

// syncDirs syncs those of the directories that exist.
func syncDirs(fsys vfs.FS, dirs ...string) error {
	for _, dir := range dirs {
		if err := fsys.SyncDir(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("sync directory %q: %w", dir, err)
		}
	}
	return nil
}
