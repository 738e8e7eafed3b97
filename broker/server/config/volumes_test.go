package config

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The choice of a volume is tested in real containers, by make test-containers.

var exampleMounts = strings.ReplaceAll(`1 0 0:50 / / rw - overlay overlay rw
2 1 8:1 /var/lib/docker/volumes/ID/_data /docker rw - ext4 /dev/sda1 rw
3 1 8:1 /var/lib/containerd/containers/ID/volumes/ID /containerd rw - ext4 /dev/sda1 rw
4 1 8:1 /var/lib/docker/volumes/shop_data/_data /named rw master:1 - ext4 /dev/sda1 rw
5 1 8:16 / /a\040claim rw - xfs /dev/sdb rw
6 4 0:51 / /named/memory rw - tmpfs tmpfs rw
7 1 0:20 /shop /bound rw - tmpfs tmpfs rw
8 1 8:1 /scratch /tmp rw - ext4 /dev/sda1 rw
`, "ID", strings.Repeat("0a", 32))

func TestDataVolumes(t *testing.T) {
	mounts := parseMounts(exampleMounts)
	for dir, want := range map[string]bool{
		"/named": true, "/named/data/": true, "/a claim/data": true, "/bound": true,
		"/named2": false, "/docker/data": false, "/containerd": false, "/named/memory/data": false, "/tmp/kafka-logs": false,
	} {
		if got := mounts.isOnDataVolume(dir); got != want {
			t.Errorf("%s is on a data volume: %t, want %t", dir, got, want)
		}
	}
}

func TestLinkLeadsToItsVolume(t *testing.T) {
	volume, err := filepath.EvalSymlinks(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(t.TempDir(), "link")
	if err := os.Symlink(volume, link); err != nil {
		t.Fatal(err)
	}
	if got := (mountTable{volume: true}).pointOf(link + "/new"); got != volume {
		t.Errorf("the mount point is %s, want %s", got, volume)
	}
}

func FuzzParseMounts(f *testing.F) {
	f.Add(exampleMounts)
	f.Fuzz(func(t *testing.T, mountinfo string) {
		if parseMounts(mountinfo).isOnDataVolume("/") {
			t.Error("the container's own file system counts as a volume")
		}
	})
}

func TestJournalAndMetadataNeedVolumes(t *testing.T) {
	l := loader{mounts: mountTable{"/": false, imageDataDir: true}, values: map[string]setting{
		"log.dirs": {value: imageDataDir}, "metadata.log.dir": {value: "/pawl-metadata"}, "pawl.journal.dir": {value: "/pawl-journal"},
	}}
	if err := l.readDataDirs(new(Serve)); err == nil || !strings.HasSuffix(err.Error(), "PAWL_METADATA_LOG_DIR="+imageDataDir) {
		t.Fatalf("got %v", err)
	}
	l.values["metadata.log.dir"], l.warnings = setting{value: imageDataDir}, nil
	if err := l.readDataDirs(new(Serve)); err != nil {
		t.Errorf("after following the advice: %v", err)
	}
	if len(l.warnings) != 1 || !strings.Contains(l.warnings[0], "pawl.journal.dir") {
		t.Errorf("the warnings are %q", l.warnings)
	}
}
