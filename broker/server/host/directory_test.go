package host

import (
	"encoding/base64"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// checkError checks that err wraps sentinel, and that its message contains text.
func checkError(t *testing.T, err, sentinel error, text string) {
	t.Helper()
	if !errors.Is(err, sentinel) {
		t.Fatalf("the error is %v, want one that wraps %q and says %q", err, sentinel, text)
	}
	if !strings.Contains(err.Error(), text) {
		t.Errorf("the error %q does not say %q", err, text)
	}
}

func TestDirectoryKeepsItsIdentity(t *testing.T) {
	root := filepath.Join(t.TempDir(), "data")
	first, err := OpenDirectory(root, 3, "", "")
	if err != nil {
		t.Fatal(err)
	}
	if !first.First {
		t.Error("a new directory is not reported as new")
	}
	if len(first.ClusterID) != 22 {
		t.Errorf("the cluster id is %q, want 22 characters", first.ClusterID)
	}
	if len(first.DirectoryID) != 22 {
		t.Errorf("the directory id is %q, want 22 characters", first.DirectoryID)
	}
	if first.ClusterID == first.DirectoryID {
		t.Errorf("the cluster and the directory have the same id %q", first.ClusterID)
	}
	if _, err := OpenDirectory(root, 3, "", ""); !errors.Is(err, vfs.ErrLocked) {
		t.Errorf("opening a directory in use returned %v, want ErrLocked", err)
	}
	if err := first.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := OpenDirectory(root, 3, first.ClusterID, "fresh")
	if err != nil {
		t.Fatal(err)
	}
	if again.First {
		t.Error("a reopened directory is reported as new")
	}
	if again.Identity != first.Identity {
		t.Errorf("the identity after reopening is %+v, want %+v", again.Identity, first.Identity)
	}
	if err := again.Close(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		node    metadata.NodeID
		cluster string
	}{{4, ""}, {3, "anotherClusterXXXXXXXX"}} {
		if _, err := OpenDirectory(root, c.node, c.cluster, c.cluster); !errors.Is(err, ErrDirectory) {
			t.Errorf("opening as node %d of cluster %q returned %v, want ErrDirectory", c.node, c.cluster, err)
		}
	}
}

func TestDirectoryOfUnknownFormIsRefused(t *testing.T) {
	for name, text := range map[string]string{ // any order
		"empty":        "",
		"old":          "version=0\nbroker.id=1\ncluster.id=x\n",
		"no node":      "version=1\ncluster.id=x\ndirectory.id=y\n",
		"not a number": "version=1\nnode.id=one\ncluster.id=x\ndirectory.id=y\n",
	} {
		root := t.TempDir()
		if err := os.WriteFile(filepath.Join(root, metaFileName), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, err := OpenDirectory(root, 1, "", ""); !errors.Is(err, ErrDirectory) {
			t.Errorf("%s: opening returned %v, want ErrDirectory", name, err)
		}
	}
}

func TestDirectoryThatKafkaFormattedIsRead(t *testing.T) {
	root := t.TempDir()
	const text = "#\n#Tue Dec 01 12:00:00 UTC 2026\ncluster.id = MkU3OEVBNTcwNTJENDM2Qg\nversion=1\ndirectory.id=kUQpzCrVzBv0mmWoPLDVqw\nnode.id=1\n"
	if err := os.WriteFile(filepath.Join(root, metaFileName), []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDirectory(root, 1, "", "")
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if want := "MkU3OEVBNTcwNTJENDM2Qg"; d.ClusterID != want {
		t.Errorf("the cluster id is %q, want %q", d.ClusterID, want)
	}
	if want := "kUQpzCrVzBv0mmWoPLDVqw"; d.DirectoryID != want {
		t.Errorf("the directory id is %q, want %q", d.DirectoryID, want)
	}
}

func TestIdentityReadsWhatItWrites(t *testing.T) {
	want := Identity{ClusterID: newID(), Node: 7, DirectoryID: newID()}
	got, err := parseIdentity([]byte(want.String()))
	if err != nil {
		t.Fatalf("parsing a written identity: %v", err)
	}
	if got != want {
		t.Errorf("the parsed identity is %+v, want %+v", got, want)
	}
}

func TestFormatSurvivesACrashBeforeTheRename(t *testing.T) {
	root := t.TempDir()
	if err := os.WriteFile(filepath.Join(root, metaTempFileName), []byte("half"), 0o600); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDirectory(root, 1, "", "")
	if err != nil {
		t.Fatalf("opening a half-formatted directory: %v", err)
	}
	if !d.First {
		t.Error("a half-formatted directory is not reported as new")
	}
	d.Close()
}

func TestClusterIDIsDerivedOnlyForAFreshDirectory(t *testing.T) {
	derived := DeriveClusterID("1@a:1,2@b:1")
	if len(derived) != 22 {
		t.Fatalf("the derived id is %q, want 22 characters", derived)
	}
	if derived[0] == '-' {
		t.Errorf("the derived id %q begins with a dash, like a flag", derived)
	}
	if again := DeriveClusterID("1@a:1,2@b:1"); again != derived {
		t.Errorf("the same voters give the ids %q and %q", derived, again)
	}
	if derived == DeriveClusterID("1@a:1,2@b:2") {
		t.Errorf("different voters give the same id %q", derived)
	}
	root := filepath.Join(t.TempDir(), "data")
	for _, fresh := range []string{derived, "other"} { // with another list of controllers the cluster is still the same
		d, err := OpenDirectory(root, 1, "", fresh)
		if err != nil {
			t.Fatal(err)
		}
		if d.ClusterID != derived {
			t.Errorf("cluster %q, want %q", d.ClusterID, derived)
		}
		d.Close()
	}
}

func TestDirectoryIDGoesOverTheWire(t *testing.T) {
	id := Identity{DirectoryID: newID()}
	sent := id.Bytes()
	if got := base64.RawURLEncoding.EncodeToString(sent[:]); got != id.DirectoryID {
		t.Errorf("the bytes of the directory id encode as %s, want %s", got, id.DirectoryID)
	}
	if (Identity{DirectoryID: "odd"}).Bytes() == (Identity{DirectoryID: "even"}).Bytes() {
		t.Error("ids that are not UUIDs are the same")
	}
}

// refusing is a file system that makes no file.
type refusing struct {
	vfs.FS
	errno syscall.Errno
}

func (r refusing) Create(name string) (vfs.File, error) {
	return nil, &fs.PathError{Op: "open", Path: name, Err: r.errno}
}

// The error about an unusable directory gives the remedy in one line, and wraps its cause.
func TestADirectoryThatCannotBeUsedIsNamedWithTheCure(t *testing.T) {
	for errno, cure := range map[syscall.Errno]string{
		syscall.ENOSPC: "its file system is full: free some space, or choose another with --data-dir",
		syscall.EDQUOT: "its file system is full: free some space, or choose another with --data-dir",
		syscall.EROFS:  "its file system is read-only: remount it read-write, or choose another with --data-dir",
		syscall.EACCES: "has no write permission: change its owner or mode, or choose another with --data-dir",
		syscall.EPERM:  "has no write permission: change its owner or mode, or choose another with --data-dir",
	} {
		root := t.TempDir()
		_, err := openDirectory(root, refusing{vfs.OS(root), errno}, 1, "", "")
		if !errors.Is(err, errno) {
			t.Fatalf("the error %v does not wrap its cause %v", err, errno)
		}
		if !strings.Contains(err.Error(), cure) {
			t.Errorf("the error %q lacks the remedy %q", err, cure)
		}
		if !strings.HasPrefix(err.Error(), "data directory "+root+" cannot be used: ") {
			t.Errorf("the error %q does not begin by naming the directory", err)
		}
		if strings.Contains(err.Error(), "\n") {
			t.Errorf("the error %q has several lines", err)
		}
		d, err := OpenDirectory(root, 1, "", "") // it was not kept locked
		if err != nil {
			t.Fatal(err)
		}
		d.Close()
	}
}
