package vfs

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
)

// ErrLocked means that another process is using the data directory.
var ErrLocked = errors.New("data directory is in use")

// ErrHardLinked means that a data directory shares its files with a copy, as after cp -al.
var ErrHardLinked = errors.New("data directory shares its files with a copy made of hard links")

// Lock creates the directory root if necessary, and locks it against other processes until the
// result is closed or this process ends for any reason. If another process holds the lock, the
// error matches ErrLocked and includes its pid. Files change in place, so a directory whose lock file
// has another name is rejected with ErrHardLinked.
func Lock(root string) (io.Closer, error) {
	if err := makeAll(filepath.Clean(root)); err != nil {
		return nil, err
	}
	name := filepath.Join(root, lockName)
	f, err := os.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, err
	}
	if err := lockFile(f); err != nil {
		f.Close()
		return nil, lockError(name, err)
	}
	if st, err := f.Stat(); err == nil && linkCount(st) > 1 {
		f.Close()
		return nil, fmt.Errorf("%w, which writing would corrupt: copy that copy with cp -a, and then delete it; find DIR -samefile %s locates it", ErrHardLinked, name)
	}
	if err := cmp.Or(claimLinkedDirs(root), writePid(f)); err != nil {
		f.Close()
		return nil, fmt.Errorf("lock %s: %w", name, err)
	}
	return f, nil // closing releases the lock; the file stays, since removing it would race
}

// claimLinkedDirs returns an error if a subdirectory of root is a symbolic link to that of another data directory, as
// in a copy by cp -a. The link's target names its owner in a lock file of its own, which List hides.
func claimLinkedDirs(root string) error {
	root, err := filepath.Abs(root)
	if err != nil {
		return err
	}
	for _, name := range []string{"logs", "journal", "quorum"} {
		link := filepath.Join(root, name)
		if _, err := os.Readlink(link); err != nil {
			continue
		}
		claim := filepath.Join(link, lockName)
		claimant, _ := os.ReadFile(claim)
		target, _ := filepath.EvalSymlinks(link)
		for _, other := range []string{string(claimant), filepath.Dir(target)} {
			_, err := os.Stat(filepath.Join(other, lockName))
			isOtherDataDir := other != "" && err == nil && !sameFile(other, root)
			if isOtherDataDir && sameFile(filepath.Join(other, name), link) {
				return fmt.Errorf("%s is a symbolic link to the files of the data directory %s, which writing would "+
					"corrupt: copy that directory with cp -aL", link, other)
			}
		}
		if string(claimant) != root {
			_ = os.WriteFile(claim, []byte(root), 0o644) // a node must start on a full disk too
		}
	}
	return nil
}

func sameFile(a, b string) bool {
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

// LockReadOnly is Lock for a directory that this process cannot write. Another process may still be
// using it, through another mount or as another user. The only error is ErrLocked: if the lock file
// is missing or cannot be locked, the result holds no lock.
func LockReadOnly(root string) (io.Closer, error) {
	name := filepath.Join(root, lockName)
	f, err := os.Open(name)
	if err != nil {
		return io.NopCloser(nil), nil
	}
	if err := lockFile(f); errors.Is(err, ErrLocked) {
		f.Close()
		return nil, lockError(name, err)
	}
	return f, nil
}

// lockError adds the holder of the lock file to an error of lockFile.
func lockError(name string, err error) error {
	holder, readErr := os.ReadFile(name)
	if !errors.Is(err, ErrLocked) || readErr != nil {
		return fmt.Errorf("lock %s: %w", name, err)
	}
	if len(holder) == 0 { // pawl writes its pid there
		return fmt.Errorf("%w: %s is held by another program, possibly Apache Kafka", ErrLocked, name)
	}
	return fmt.Errorf("%w: %s is held by process %s", ErrLocked, name, strings.TrimSpace(string(holder)))
}

// makeAll durably creates a directory and its parents, by syncing the parent of each new one.
func makeAll(dir string) error {
	st, err := os.Stat(dir)
	switch {
	case err == nil && st.IsDir():
		return nil
	case err == nil:
		return &os.PathError{Op: "mkdir", Path: dir, Err: syscall.ENOTDIR}
	case !errors.Is(err, fs.ErrNotExist):
		return err
	}
	parent := filepath.Dir(dir)
	if err := makeAll(parent); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o755); err != nil && !errors.Is(err, fs.ErrExist) {
		return err
	}
	f, err := os.Open(parent)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}

func writePid(f *os.File) error {
	if err := f.Truncate(0); err != nil {
		return err
	}
	_, err := f.WriteAt([]byte(strconv.Itoa(os.Getpid())+"\n"), 0)
	return err
}
