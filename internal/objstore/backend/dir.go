package backend

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"syscall"
	"time"

	"github.com/pawlbroker/pawl/internal/objstore"
	"github.com/pawlbroker/pawl/internal/objstore/backend/internal/transfer"
)

// dirClient is the state that all requests to one directory share.
type dirClient struct {
	root    string
	cursors dirCursors
}

func (c *dirClient) WithContext(ctx context.Context) objstore.Store {
	return dirStore{ctx: ctx, root: c.root, cursors: &c.cursors}
}

func (*dirClient) CloseIdleConnections() {}

// dirStore keeps each object in a file whose path below root is the key. Several processes may share root, for
// example over NFS.
type dirStore struct {
	ctx     context.Context
	root    string
	marker  string // if set, the key of an object without which requests fail
	cursors *dirCursors
}

// RequireMarker implements objstore.RequireMarker. An unmounted store leaves its mount point, an empty directory.
func (d dirStore) RequireMarker(key string) objstore.Store {
	d.marker = key
	return d
}

func (d dirStore) checkMarker() error {
	if d.marker == "" {
		return nil
	}
	_, err := os.Stat(d.path(d.marker))
	if isMissing(err) && d.checkRoot() == nil {
		return objstore.MissingMarker(d.marker)
	}
	return d.classify("get", d.marker, err)
}

const (
	// tempDir holds the files that Put is writing. It is not a valid key.
	tempDir = ".tmp"
	// abandonedAfter is how long a temporary file must be unchanged for another Put to remove it.
	abandonedAfter = time.Hour
	// renameAttempts bounds the retries of a Put whose directory a concurrent Delete keeps removing.
	renameAttempts = 10
)

func (d dirStore) path(key string) string { return filepath.Join(d.root, filepath.FromSlash(key)) }

func (d dirStore) Put(key string, body io.ReaderAt, size int64) error {
	if err := cmp.Or(objstore.CheckPut(key, size), d.checkMarker()); err != nil {
		return err
	}
	reader := transfer.NewBody(body, size)
	err := d.put(key, reader)
	// finish returns any error from reading body. That takes precedence, since it is not a failure of the store.
	return cmp.Or(reader.Finish(key), d.classify("put", key, err))
}

func (d dirStore) put(key string, body io.Reader) error {
	if err := d.makeDirs(tempDir); err != nil {
		return err
	}
	d.removeAbandoned()
	temp := d.path(path.Join(tempDir, rand.Text()))
	defer os.Remove(temp)
	if err := d.writeFile(temp, body); err != nil {
		return err
	}
	var err error
	for range renameAttempts {
		if err = d.makeDirs(path.Dir(key)); err == nil {
			err = os.Rename(temp, d.path(key))
		}
		if !errors.Is(err, fs.ErrNotExist) {
			break
		}
	}
	if err != nil {
		return err
	}
	// Every ancestor is synced, since the process that created it may not have done so yet.
	for dir := path.Dir(key); ; dir = path.Dir(dir) {
		if err := syncDir(d.path(dir)); err != nil || dir == "." {
			return err
		}
	}
}

// writeFile creates a durable file. Only its owner may read it, since it may have records or SCRAM keys, unless the root
// is shared.
func (d dirStore) writeFile(name string, body io.Reader) error {
	const stepBytes = 4 << 20 // between checks of ctx
	f, err := os.OpenFile(name, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	d.shareWithGroup(name, 0o640)
	for err == nil {
		if err = d.ctx.Err(); err == nil {
			_, err = io.CopyN(f, body, stepBytes)
		}
	}
	if err == io.EOF {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// makeDirs creates a directory below the root with its parents, but never the root.
func (d dirStore) makeDirs(dir string) error {
	if dir == "." {
		return nil
	}
	if err := d.makeDirs(path.Dir(dir)); err != nil {
		return err
	}
	err := os.Mkdir(d.path(dir), 0o750)
	if err == nil {
		d.shareWithGroup(d.path(dir), fs.ModeSetgid|0o770)
	}
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	return err
}

// shareWithGroup sets the mode of a new file or directory, whatever the umask, if the root is set up for several users:
// setgid, and writable by its group. Errors are ignored, since some network file systems have fixed modes.
func (d dirStore) shareWithGroup(name string, mode fs.FileMode) {
	const shared = fs.ModeSetgid | 0o020
	if root, err := os.Stat(d.root); err == nil && root.Mode()&shared == shared {
		_ = os.Chmod(name, mode)
	}
}

func syncDir(name string) error {
	dir, err := os.Open(name)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// removeAbandoned removes the temporary files of processes that have crashed. After an error the next Put tries again.
func (d dirStore) removeAbandoned() {
	entries, _ := os.ReadDir(d.path(tempDir))
	for _, entry := range entries {
		if info, err := entry.Info(); err == nil && time.Since(info.ModTime()) > abandonedAfter {
			os.Remove(d.path(path.Join(tempDir, entry.Name())))
		}
	}
}

func (d dirStore) Get(key string, offset, maxBytes int64) ([]byte, error) {
	if err := cmp.Or(objstore.CheckGet(key, offset, maxBytes), d.checkMarker()); err != nil {
		return nil, err
	}
	data, err := d.get(key, offset, maxBytes)
	if isMissing(err) && d.checkRoot() == nil {
		return nil, fmt.Errorf("%w: %s", objstore.ErrNotFound, d.path(key))
	}
	return data, d.classify("get", key, err)
}

func (d dirStore) get(key string, offset, maxBytes int64) ([]byte, error) {
	if err := d.ctx.Err(); err != nil {
		return nil, err
	}
	f, err := os.Open(d.path(key))
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if info.IsDir() {
		return nil, fs.ErrNotExist
	}
	data := make([]byte, max(0, min(maxBytes, info.Size()-offset)))
	if _, err := f.ReadAt(data, offset); err != nil {
		return nil, err
	}
	return data, nil
}

func (d dirStore) Delete(key string) error {
	if err := cmp.Or(objstore.CheckKey(key), d.checkMarker()); err != nil {
		return err
	}
	return d.classify("delete", key, d.delete(key))
}

// delete removes a file and the directories that it leaves empty.
func (d dirStore) delete(key string) error {
	if err := d.ctx.Err(); err != nil {
		return err
	}
	for dir := path.Dir(key); dir != "."; dir = path.Dir(dir) {
		if info, err := os.Lstat(d.path(dir)); err == nil && info.Mode().Type() == fs.ModeSymlink { // another store may share its target
			return fmt.Errorf("%s is a symbolic link, below which nothing is deleted; link or mount the whole store instead", d.path(dir))
		}
	}
	err := os.Remove(d.path(key))
	// Deleting an object that does not exist succeeds. With ENOTEMPTY, the key is only a prefix of other keys.
	if isMissing(err) || errors.Is(err, syscall.ENOTEMPTY) {
		return d.checkRoot()
	}
	if err != nil {
		return err
	}
	// Remove the ancestors while they are empty, and sync the first that remains.
	for dir := path.Dir(key); ; dir = path.Dir(dir) {
		if dir != "." {
			if err := syscall.Rmdir(d.path(dir)); err == nil {
				continue
			}
		}
		// A concurrent Delete may have removed the directory.
		if err := syncDir(d.path(dir)); dir == "." || !isMissing(err) {
			return err
		}
	}
}

func isMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR)
}

// checkRoot returns an error unless root is a directory. It keeps a missing store, such as one that is not mounted,
// from being taken for an empty one.
func (d dirStore) checkRoot() error {
	_, err := os.Stat(d.root + string(filepath.Separator) + ".")
	return err
}

// classify turns an error of the file system, which may be nil, into one of package objstore. It does not wrap
// err, which must not be mistaken for an error of a data directory.
func (d dirStore) classify(operation, key string, err error) error {
	switch {
	case err == nil:
		return nil
	case isMissing(d.checkRoot()):
		return fmt.Errorf("%w: %s is not a directory; create or mount it", objstore.ErrNoBucket, d.root)
	case errors.Is(err, fs.ErrPermission), errors.Is(err, syscall.EROFS):
		return fmt.Errorf("%w: %s %s: %v", objstore.ErrDenied, operation, d.path(key), err)
	}
	return fmt.Errorf("%w: %s %s: %v", objstore.ErrUnavailable, operation, d.path(key), err)
}
