package standalone

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/broker/server/osmount"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/journaldir"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const journalDirKey = "pawl.journal.dir"

// A journalVolume is the directory pawl.journal.dir. Without that setting, only log is set.
type journalVolume struct {
	path  string // absolute
	files vfs.FS
	lock  io.Closer
	log   *slog.Logger
}

// checkJournalDir returns the absolute path of pawl.journal.dir, or "" if that is not set. It changes nothing, and
// rejects a directory that is not this node's to use.
func (c *Config) checkJournalDir() (path string, err error) {
	if path = c.Node.Broker.Text(journalDirKey); path == "" {
		return "", nil
	}
	if path, err = filepath.Abs(path); err != nil {
		return "", fmt.Errorf("%s: %w", journalDirKey, err)
	}
	if err := cmp.Or(c.checkOutsideDataDirs(path), c.checkJournalOwner(path)); err != nil {
		return "", fmt.Errorf("%s=%s: %w", journalDirKey, path, err)
	}
	return path, nil
}

func (c *Config) checkOutsideDataDirs(path string) error {
	for _, dir := range c.dirPaths() {
		if err := host.CheckDistinct([]string{path, dir}); err != nil {
			return fmt.Errorf("%w: it is, contains or is inside the data directory %s; use a directory on another volume", host.ErrDirectoryList, dir)
		}
	}
	resolved, _ := filepath.EvalSymlinks(path)
	for dir := cmp.Or(resolved, path); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if host.Formatted(dir) {
			return fmt.Errorf("%w: it is, or is inside, the data directory %s of another node; use a directory on another volume", host.ErrDirectoryList, dir)
		}
	}
	return nil
}

// checkJournalOwner rejects a directory with the journal of another node or cluster. It also rejects one that does not
// exist, except at a first start, because its volume may not be mounted.
func (c *Config) checkJournalOwner(path string) error {
	entries, err := os.ReadDir(path)
	if errors.Is(err, fs.ErrNotExist) {
		if slices.ContainsFunc(c.dirPaths(), host.Formatted) {
			return errors.New("the directory does not exist: mount its volume, or create it if the volume is new or replaced")
		}
		return nil
	}
	clusterID := c.ClusterID
	for _, dir := range c.dirPaths() {
		id, _ := host.ReadIdentity(host.ReadOnly(dir)) // opening the directory reports the error
		clusterID = cmp.Or(clusterID, id.ClusterID)
	}
	clusterID = clusterInFileName(cmp.Or(clusterID, c.Cluster.defaultClusterID()))
	for _, e := range entries {
		if owner, ok := journaldir.ParseName(e.Name()); ok && (owner.Node != strconv.Itoa(int(c.Node.ID)) || owner.Cluster != clusterID) {
			return fmt.Errorf("it belongs to node %s of cluster %s; check that this node's data directories and its journal volume are mounted, "+
				"and give every node a journal directory of its own", owner.Node, owner.Cluster)
		}
	}
	return err
}

var plainClusterID = regexp.MustCompile(`^[\w.-]{0,64}$`)

// clusterInFileName returns a cluster id, or its hash if it cannot be part of a file name on every system.
func clusterInFileName(id string) string {
	if plainClusterID.MatchString(id) {
		return id
	}
	return fmt.Sprintf("%x", sha256.Sum256([]byte(id)))
}

// open locks the directory path, unless that is "".
func (v *journalVolume) open(path string) (err error) {
	if path == "" {
		return nil
	}
	if v.lock, err = vfs.Lock(path); err != nil {
		return fmt.Errorf("%s=%s: %w", journalDirKey, path, err)
	}
	v.path, v.files = path, vfs.OS(path)
	return nil
}

// mount returns the files of a data directory together with its journal, which opening the store moves if necessary.
func (v *journalVolume) mount(d *host.Directory, files vfs.FS) vfs.FS {
	cfg := osmount.Config(d.Path, vfs.OS)
	cfg.VolumePath, cfg.Volume, cfg.Random = v.path, v.files, rand.Uint64
	id := d.Identity.Bytes()
	cfg.Owner = journaldir.Owner{Node: strconv.Itoa(int(d.Node)), Cluster: clusterInFileName(d.ClusterID), Directory: fmt.Sprintf("%x", id[:4])}
	cfg.Moved = func(from, to string) {
		v.log.Info("moved the journal", slog.String("from", from), slog.String("to", to), slog.String("log_dir", d.Path))
	}
	return journaldir.New(files, cfg)
}

// checkAllJournals stops a single node with several directories unless its volume is right for all. On a snapshot the
// journal of an idle directory is intact, and once that has been opened, the right volume no longer matches. A node of
// a cluster needs no such check, since it salvages what does not match.
func (c *Config) checkAllJournals(dirs []dataDir) error {
	if len(dirs) == 1 || !c.Cluster.isSingleNode(c.Node.ID) {
		return nil
	}
	for _, d := range dirs {
		if d.Failure != nil {
			continue
		}
		if damage := storage.CheckJournalVolume(d.files); damage != nil {
			return advice.Errorf("%s: %w; to rebuild the logs from their intact records, run: `pawl recover logs --data-dir %s`",
				d.Path, damage, strings.Join(c.dirPaths(), ","))
		}
	}
	return nil
}

// logUnused warns of the journals on the volume that no data directory names. They are never removed, since a data
// directory that is missing or restored from a backup may need them.
func (v *journalVolume) logUnused(dirs []dataDir) {
	if v.files == nil || slices.ContainsFunc(dirs, func(d dataDir) bool { return d.Failure != nil }) {
		return
	}
	names, _ := v.files.List("") // recovery reports the error
	for _, name := range names {
		_, isJournal := journaldir.ParseName(name)
		if isJournal && !slices.ContainsFunc(dirs, func(d dataDir) bool { return journaldir.Uses(d.FS, name) }) {
			v.log.Warn("no data directory of this node uses a journal; it is kept, since it may have the last copy of records",
				slog.String("journal", filepath.Join(v.path, name)))
		}
	}
}

func (v *journalVolume) close() error {
	if v.lock == nil {
		return nil
	}
	return v.lock.Close()
}
