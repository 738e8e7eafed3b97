package host

// meta.properties has no checksum, so a data directory keeps a checksummed copy of it. The
// copy restores a file that is missing, emptied or changed in one value.

import (
	"errors"
	"fmt"
	"io/fs"
	"syscall"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const backupFileName = "identity"

// errNoIdentity says that neither meta.properties nor its copy exists.
var errNoIdentity = fmt.Errorf("%w: %s is missing, but the directory has data; start the node once with --cluster-id ID, "+
	"where ID is from pawl cluster info on another node or from this node's earlier log, and with its usual --node-id", ErrDirectory, metaFileName)

// CheckIdentity returns the identity of a data directory, and changes nothing. If it comes from
// the backup copy, problem says what is wrong with meta.properties, which OpenDirectory then restores.
func CheckIdentity(fsys vfs.FS) (id Identity, problem string, err error) {
	backup, hasBackup := readBackup(fsys)
	text, err := readFile(fsys, metaFileName)
	switch {
	case errors.Is(err, fs.ErrNotExist) && hasBackup:
		return backup, "missing", nil
	case errors.Is(err, fs.ErrNotExist):
		return id, "", errNoIdentity
	case errors.Is(err, syscall.EIO) && hasBackup:
		return backup, "unreadable", nil
	case err != nil:
		return id, "", err
	}
	id, err = parseIdentity(text)
	switch {
	case err != nil && hasBackup && !errors.Is(err, errMetaVersion):
		return backup, "corrupt", nil
	case err != nil && hasBackup:
		return id, "", fmt.Errorf("%w; or, if the file is corrupt, remove it", err)
	case err != nil:
		return id, "", fmt.Errorf("%w; if the file is corrupt, remove it and start the node once with --cluster-id", err)
	case !hasBackup:
		return id, "", nil
	}
	// Both files are readable. If they differ in one value, meta.properties is taken to be corrupt, since
	// only the copy has a checksum. If they differ in more, one of them came from another directory.
	changed := changedKeys(backup, id)
	switch len(changed) {
	case 0:
		return id, "", nil
	case 1:
		return backup, changed[0] + " has changed", nil
	}
	return id, "", fmt.Errorf("%w: it mixes files of different nodes or clusters: %s is of node %d in cluster %s, and %s of node %d in cluster %s; "+
		"remove the one that was copied here", ErrDirectory, metaFileName, id.Node, id.ClusterID, backupFileName, backup.Node, backup.ClusterID)
}

// changedKeys returns the keys of meta.properties in which a and b differ. It ignores the quorum id,
// which may legitimately change during the life of a directory.
func changedKeys(a, b Identity) (keys []string) {
	if a.ClusterID != b.ClusterID {
		keys = append(keys, "cluster.id")
	}
	if a.Node != b.Node {
		keys = append(keys, "node.id")
	}
	if a.DirectoryID != b.DirectoryID {
		keys = append(keys, "directory.id")
	}
	return keys
}

func readBackup(fsys vfs.FS) (Identity, bool) {
	text, err := checkpoint.Read(fsys, backupFileName)
	if err != nil {
		return Identity{}, false
	}
	id, err := parseIdentity(text)
	return id, err == nil
}

// updateBackup writes the copy unless it is up to date. It ignores a full disk, which must not keep the node
// from starting; the next start tries again.
func updateBackup(fsys vfs.FS, id Identity) error {
	if saved, ok := readBackup(fsys); ok && saved == id {
		return nil
	}
	if err := writeBackup(fsys, id); !errors.Is(err, vfs.ErrNoSpace) {
		return err
	}
	return nil
}

func writeBackup(fsys vfs.FS, id Identity) error {
	return checkpoint.Write(fsys, backupFileName, []byte(id.String()))
}

// hasData reports whether a store has written to the directory.
func hasData(fsys vfs.FS) (bool, error) {
	for _, dir := range []string{"quorum", journaldir.Name, "logs"} {
		names, err := fsys.List(dir)
		if dir == journaldir.Name && errors.Is(err, syscall.ENOTDIR) { // the journal is on another volume
			return true, nil
		}
		if err != nil {
			return false, err
		}
		if len(names) > 0 {
			return true, nil
		}
	}
	return false, nil
}
