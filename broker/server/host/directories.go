package host

// This file opens the data directories of a node that has several. A directory's identity is its cluster id,
// node id and directory id. It is stored in meta.properties and in a backup copy, and to format a directory
// is to write it.
//
// There are two phases, so that a wrong log.dirs is rejected before anything has changed on disk:
//  1. Read each identity, and check that the directories belong together.
//  2. Lock the directories, and format those that are new.

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/osmount"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// ErrDirectoryList means that a node's data directories are too many, or are not distinct.
var ErrDirectoryList = errors.New("invalid list of data directories")

// OpenDirectories is OpenDirectory for all data directories of a node. The first holds the metadata log. It
// examines all of them before it changes any, and creates missing ones only if none has been used. An empty
// directory gets the cluster id of the others.
//
// A directory other than the first that cannot be used, for example because of an I/O error, is returned
// with its Failure set, and the node can start without it. It is an error if the first cannot be used, or
// if any belongs to another node, cluster or program. Besides the errors of OpenDirectory, the error
// matches ErrDirectoryList or broker.ErrMetadataLogElsewhere where those apply.
func OpenDirectories(roots []string, node metadata.NodeID, clusterID, defaultClusterID string) ([]*Directory, error) {
	if len(roots) == 1 {
		d, err := OpenDirectory(roots[0], node, clusterID, defaultClusterID)
		if err != nil {
			return nil, err
		}
		return []*Directory{d}, nil
	}
	if err := CheckDistinct(roots); err != nil {
		return nil, err
	}
	dirs := make([]*Directory, len(roots))
	for i, root := range roots {
		dirs[i] = &Directory{Path: root, FS: vfs.OS(root)}
		if err := dirs[i].readAndCheckIdentity(node, clusterID); err != nil {
			if i == 0 || isWrongOwner(err) {
				return nil, directoryError(root, err)
			}
			dirs[i].Failure = directoryError(root, err)
		}
	}
	sharedID, err := sharedClusterID(dirs)
	if err := cmp.Or(err, checkMetadataLog(roots), checkAllExist(roots)); err != nil {
		return nil, err
	}
	if err = lockAndFormat(dirs, node, clusterID, cmp.Or(sharedID, defaultClusterID)); err == nil {
		err = checkNotMoved(roots)
	}
	if err != nil {
		for _, d := range dirs {
			d.Close()
		}
		return nil, err
	}
	return dirs, nil
}

// CheckDistinct returns ErrDirectoryList if there are too many roots, or if one is the same
// directory as another or lies within it. The directories need not exist.
func CheckDistinct(roots []string) error {
	if len(roots) == 0 || len(roots) > job.MaxDirs {
		return fmt.Errorf("%w: it has %d, want 1 to %d", ErrDirectoryList, len(roots), job.MaxDirs)
	}
	paths := make([]string, len(roots))
	infos := make([]fs.FileInfo, len(roots))
	for i, root := range roots {
		paths[i] = strings.TrimSuffix(resolvePath(root), string(filepath.Separator)) + string(filepath.Separator)
		infos[i], _ = os.Stat(root) // identifies a directory that is mounted twice
	}
	for i := range roots {
		for j := range roots {
			if i == j {
				continue
			}
			sameFile := infos[i] != nil && infos[j] != nil && os.SameFile(infos[i], infos[j])
			switch {
			case paths[i] == paths[j] || sameFile:
				return fmt.Errorf("%w: %s and %s are the same directory; list it once", ErrDirectoryList, roots[i], roots[j])
			case strings.HasPrefix(paths[i], paths[j]):
				return fmt.Errorf("%w: %s is inside %s; use directories that do not contain each other", ErrDirectoryList, roots[i], roots[j])
			}
		}
	}
	return nil
}

// resolvePath returns an absolute path in which the part that exists has no symbolic links.
func resolvePath(path string) string {
	if abs, err := filepath.Abs(path); err == nil {
		path = abs
	}
	if resolved, err := filepath.EvalSymlinks(path); err == nil {
		return resolved
	}
	if parent := filepath.Dir(path); parent != path {
		return filepath.Join(resolvePath(parent), filepath.Base(path))
	}
	return path
}

// readAndCheckIdentity sets d.Identity if the directory has an identity (meta.properties, or its backup copy), and
// checks that it belongs to this node and cluster. It changes nothing on disk. A directory without an
// identity is accepted if it is missing or has no data, or if the operator has given clusterID.
func (d *Directory) readAndCheckIdentity(node metadata.NodeID, clusterID string) error {
	if isMissing(d.Path) {
		return nil
	}
	fsys := ReadOnly(d.Path)
	id, err := ReadIdentity(fsys)
	if errors.Is(err, errNoIdentity) {
		used, err := hasData(fsys)
		if used && clusterID == "" {
			return errNoIdentity
		}
		return err
	}
	if err != nil {
		return err
	}
	d.Identity = id
	return id.checkOwner(node, clusterID)
}

// wrongOwnerError marks a directory that is intact, but is not this node's to use.
type wrongOwnerError struct{ error }

func (e wrongOwnerError) Unwrap() error { return e.error }

// isWrongOwner reports whether err says that a directory belongs to another node, cluster or program, or was
// written by a release with another format. Such an error stops the start, whichever directory it is for.
func isWrongOwner(err error) bool {
	return errors.As(err, new(wrongOwnerError)) || errors.Is(err, errMetaVersion)
}

// sharedClusterID returns the cluster id of the directories that have an identity, or "" if none
// has. They must agree on it, and differ in their own ids.
func sharedClusterID(dirs []*Directory) (string, error) {
	known := slices.DeleteFunc(slices.Clone(dirs), func(d *Directory) bool { return d.DirectoryID == "" })
	if len(known) == 0 {
		return "", nil
	}
	first := known[0]
	for i, d := range known {
		if d.ClusterID != first.ClusterID {
			return "", fmt.Errorf("%s: %w: it belongs to cluster %s, and %s to cluster %s; remove the wrong one from log.dirs",
				d.Path, ErrDirectory, d.ClusterID, first.Path, first.ClusterID)
		}
		for _, other := range known[:i] {
			if other.Bytes() == d.Bytes() { // Bytes is the directory id in binary
				return "", fmt.Errorf("%w: %s and %s have the same directory id, so one is a copy of the other; remove the copy from log.dirs, or empty it",
					ErrDirectoryList, other.Path, d.Path)
			}
		}
	}
	return first.ClusterID, nil
}

// HoldsMetadataLog reports whether the data directory root has records of the metadata log.
func HoldsMetadataLog(root string) bool {
	records, _ := storage.ReadQuorum(ReadOnly(root)) // on corruption it still returns the records before it
	return len(records) > 0
}

// checkMetadataLog rejects a metadata log outside the first directory. The node's recovery would reject it
// too, but only after the other directories had been formatted and their clean-shutdown markers removed.
func checkMetadataLog(roots []string) error {
	i := slices.IndexFunc(roots[1:], HoldsMetadataLog)
	if i < 0 {
		return nil
	}
	expected, actual := roots[0], roots[1+i]
	if HoldsMetadataLog(expected) {
		return fmt.Errorf("%w: it is expected in %s, which has one, but so has %s; if the node was once started without %[2]s, rename the folder quorum in %[3]s; "+
			"if it was once started without %[3]s, rename the one in %[2]s and set metadata.log.dir=%[3]s; keep both directories, since they may hold replicas",
			broker.ErrMetadataLogElsewhere, expected, actual)
	}
	return fmt.Errorf("%w: %s has it, but it is expected in %s; set metadata.log.dir=%[2]s, or unset metadata.log.dir and list %[2]s first in log.dirs; "+
		"to put the metadata log on another disk, move the whole directory %[2]s there while the node is stopped, and change its path in the configuration",
		broker.ErrMetadataLogElsewhere, actual, expected)
}

// checkNotMoved rejects a segment that one directory lacks and another has, since recovery would remove it there.
func checkNotMoved(roots []string) error {
	expectedIn, foreign := map[string]string{}, make([][]string, len(roots))
	for i, root := range roots {
		var missing []string
		missing, foreign[i] = storage.UnmatchedSegments(osmount.New(root, ReadOnly))
		for _, name := range missing {
			expectedIn[name] = root
		}
	}
	for i, root := range roots {
		for _, name := range foreign[i] {
			if home, ok := expectedIn[name]; ok {
				return fmt.Errorf("%s has %s, which belongs in %s: move it back with the other files of its partition, and then move the replica with pawl cluster dirs", root, name, home)
			}
		}
	}
	return nil
}

// checkAllExist rejects a directory that does not exist, because its disk may not be mounted. On a first
// start, when no directory has been used, missing ones are allowed.
func checkAllExist(roots []string) error {
	used := func(root string) bool {
		data, _ := hasData(vfs.OS(root))
		return data || Formatted(root)
	}
	if i := slices.IndexFunc(roots, isMissing); i >= 0 && slices.ContainsFunc(roots, used) {
		return fmt.Errorf("data directory %s does not exist: mount its disk, create it if the disk is new or replaced, or remove it from log.dirs", roots[i])
	}
	return nil
}

func isMissing(root string) bool {
	_, err := os.Stat(root)
	return errors.Is(err, fs.ErrNotExist)
}

// lockAndFormat locks every usable directory, and then reads or writes its identity.
//
// Locking creates a missing directory, so all of them exist before any is formatted. Otherwise a crash could
// leave one formatted and another missing, which checkAllExist would reject at the next start.
func lockAndFormat(dirs []*Directory, node metadata.NodeID, clusterID, defaultClusterID string) (err error) {
	for i, d := range dirs {
		if d.Failure != nil {
			continue
		}
		d.lock, err = vfs.Lock(d.Path)
		if err == nil {
			continue
		}
		// Startup fails if this is the first directory, if another process or a copy shares it, or if the
		// directory could not be created. Any other failure only takes this directory offline.
		if i == 0 || errors.Is(err, vfs.ErrLocked) || errors.Is(err, vfs.ErrHardLinked) || isMissing(d.Path) {
			return withRemedy(d.Path, err)
		}
		d.Failure = withRemedy(d.Path, err)
	}
	if err := dirs[0].loadOrCreateIdentity(node, clusterID, defaultClusterID); err != nil {
		return directoryError(dirs[0].Path, err)
	}
	for _, d := range dirs[1:] {
		if d.Failure != nil {
			continue
		}
		storedIdentity := d.Identity // the calls below overwrite it, even if they fail
		// The first directory has settled the cluster id, so no default is needed.
		err = d.loadOrCreateIdentity(node, dirs[0].ClusterID, "")
		newlyFormatted := d.First
		if err == nil && !newlyFormatted {
			err = d.assignNewIDIfEmptied()
		}
		if isWrongOwner(err) {
			return directoryError(d.Path, err)
		}
		if err != nil {
			d.Identity = storedIdentity
			d.Failure = directoryError(d.Path, err)
		}
	}
	return nil
}

// assignNewIDIfEmptied detects a directory whose contents were deleted: it still has an identity, but neither logs
// nor the checkpoint file of the storage engine. It gives that directory a new id, so that the controller
// treats its replicas as lost. Under the old id they would count as complete and empty.
func (d *Directory) assignNewIDIfEmptied() error {
	names, err := d.FS.List(".")
	if err != nil || slices.Contains(names, "checkpoint") {
		return err
	}
	if used, err := hasData(d.FS); used || err != nil {
		return err
	}
	d.DirectoryID = newID()
	d.QuorumID = ""
	d.Emptied = true
	if err := writeMetaProperties(d.FS, d.Identity); err != nil {
		return err
	}
	// Update the backup copy of meta.properties. Unlike updateBackup, writeBackup fails on a full disk, as it
	// must here: the next start would restore the old id from the old copy.
	return writeBackup(d.FS, d.Identity)
}
