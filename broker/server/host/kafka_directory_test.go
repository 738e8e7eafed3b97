package host

import (
	"os"
	"testing"
	"testing/fstest"
)

// directoryWith makes a directory with a meta.properties and the named files.
func directoryWith(t *testing.T, names ...string) string {
	t.Helper()
	id := Identity{ClusterID: newID(), Node: 1, DirectoryID: newID()}
	root, files := t.TempDir(), fstest.MapFS{metaFileName: {Data: []byte(id.String())}}
	for _, name := range names {
		files[name] = &fstest.MapFile{}
	}
	if err := os.CopyFS(root, files); err != nil {
		t.Fatal(err)
	}
	return root
}

func TestKafkaDirectoryIsRejectedUntouched(t *testing.T) {
	for _, name := range []string{
		"bootstrap.checkpoint", ".kafka_cleanshutdown", "replication-offset-checkpoint",
		"__cluster_metadata-0/00000000000000000000.log", "orders-12/partition.metadata",
	} {
		root := directoryWith(t, name)
		_, err := OpenDirectory(root, 1, "", "")
		checkError(t, err, ErrDirectory, "Apache Kafka (found "+name)
		entries, err := os.ReadDir(root)
		if err != nil {
			t.Fatal(err)
		}
		if len(entries) != 2 {
			t.Errorf("%s: the rejected directory holds %v, want only its two original entries", name, entries)
		}
	}
}

func TestForeignFilesDoNotLockOutPawl(t *testing.T) {
	for _, names := range [][]string{
		{"lost+found/x", "backup-1/notes", "notes-2"},
		{"bootstrap.checkpoint", "quorum/00000000000000000001.journal"},
	} {
		d, err := OpenDirectory(directoryWith(t, names...), 1, "", "")
		if err != nil {
			t.Fatalf("opening a directory with %q: %v", names, err)
		}
		d.Close()
	}
}
