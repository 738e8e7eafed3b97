package host

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// usedDirectory returns a directory of node 3 that has data.
func usedDirectory(t *testing.T) (root string, id Identity) {
	t.Helper()
	root = t.TempDir()
	d, err := OpenDirectory(root, 3, "", "")
	if err == nil {
		err = errors.Join(d.WriteQuorumID([16]byte{7}), d.Close(), os.MkdirAll(filepath.Join(root, "quorum", "data"), 0o700))
	}
	if err == nil {
		id, _, err = CheckIdentity(d.FS)
	}
	if err != nil {
		t.Fatal(err)
	}
	return root, id
}

func TestDamagedMetaPropertiesNeverChangesTheIdentity(t *testing.T) {
	root, want := usedDirectory(t)
	text, meta := want.String(), filepath.Join(root, metaFileName)
	variants := []string{"missing"}
	for i := 0; i < len(text); i += 2 {
		variants = append(variants, text[:i], text[:i]+string(text[i]^2)+text[i+1:])
	}
	for _, variant := range variants {
		err := os.WriteFile(meta, []byte(variant), 0o600)
		if variant == "missing" {
			err = os.Remove(meta)
		}
		if err != nil {
			t.Fatal(err)
		}
		d, err := OpenDirectory(root, 3, "", "another")
		if errors.Is(err, errMetaVersion) && strings.Contains(err.Error(), "remove it") {
			continue
		}
		if err != nil {
			t.Fatalf("opening with meta.properties %q: %v", variant, err)
		}
		d.Close()
		if d.First {
			t.Fatalf("with meta.properties %q, the directory is reported as new", variant)
		}
		if len(changedKeys(d.Identity, want)) > 0 {
			t.Fatalf("with meta.properties %q, the identity is %+v, want %+v", variant, d.Identity, want)
		}
		if variant == "" && d.Restored == "" {
			t.Fatal("an empty meta.properties is not reported as restored")
		}
	}
}

func TestDataWithoutIdentityNeedsAClusterID(t *testing.T) {
	root, want := usedDirectory(t)
	if err := errors.Join(os.Remove(filepath.Join(root, metaFileName)), os.Remove(filepath.Join(root, backupFileName))); err != nil {
		t.Fatal(err)
	}
	_, err := OpenDirectory(root, 3, "", "derived")
	checkError(t, err, ErrDirectory, "--cluster-id")
	d, err := OpenDirectory(root, 3, want.ClusterID, "derived")
	if err != nil {
		t.Fatal(err)
	}
	d.Close()
	if d.ClusterID != want.ClusterID {
		t.Errorf("the cluster id is %q, want the given %q", d.ClusterID, want.ClusterID)
	}
	if d.First {
		t.Error("a directory with data is reported as new")
	}
	if d.Restored == "" {
		t.Error("the identity is not reported as restored")
	}
}

func TestForeignMetaPropertiesIsRejected(t *testing.T) {
	root, want := usedDirectory(t)
	_, other := usedDirectory(t)
	meta := filepath.Join(root, metaFileName)
	if err := os.WriteFile(meta, []byte(other.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := OpenDirectory(root, 3, "", "")
	checkError(t, err, ErrDirectory, "remove the one that was copied here")
	if err := os.Remove(meta); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDirectory(root, 3, "", "")
	if err != nil {
		t.Fatal(err)
	}
	if d.Close(); d.Identity != want {
		t.Errorf("the identity without the foreign file is %+v, want %+v", d.Identity, want)
	}
}
