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
			t.Fatalf("%q: %v", variant, err)
		}
		if d.Close(); d.First || len(changedKeys(d.Identity, want)) > 0 || variant == "" && d.Restored == "" {
			t.Fatalf("%q: %+v, want %+v", variant, d, want)
		}
	}
}

func TestDataWithoutIdentityNeedsAClusterID(t *testing.T) {
	root, want := usedDirectory(t)
	if err := errors.Join(os.Remove(filepath.Join(root, metaFileName)), os.Remove(filepath.Join(root, backupFileName))); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenDirectory(root, 3, "", "derived"); !errors.Is(err, ErrDirectory) || !strings.Contains(err.Error(), "--cluster-id") {
		t.Fatal(err)
	}
	d, err := OpenDirectory(root, 3, want.ClusterID, "derived")
	if err != nil {
		t.Fatal(err)
	}
	if d.Close(); d.ClusterID != want.ClusterID || d.First || d.Restored == "" {
		t.Errorf("%+v", d)
	}
}

func TestForeignMetaPropertiesIsRejected(t *testing.T) {
	root, want := usedDirectory(t)
	_, other := usedDirectory(t)
	meta := filepath.Join(root, metaFileName)
	if err := os.WriteFile(meta, []byte(other.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := OpenDirectory(root, 3, "", ""); !errors.Is(err, ErrDirectory) || !strings.Contains(err.Error(), "remove the one that was copied here") {
		t.Fatal(err)
	}
	if err := os.Remove(meta); err != nil {
		t.Fatal(err)
	}
	d, err := OpenDirectory(root, 3, "", "")
	if err != nil {
		t.Fatal(err)
	}
	if d.Close(); d.Identity != want {
		t.Errorf("%+v, want %+v", d.Identity, want)
	}
}
