package standalone

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// largeDisk reports a capacity of 1 TiB.
type largeDisk struct{ vfs.FS }

func (largeDisk) Space() (vfs.Space, error) { return vfs.Space{Total: 1 << 40}, nil }

func TestJournalFilesFitTheDisk(t *testing.T) {
	for _, tc := range []struct {
		maxBytes         string
		fileBytes, extra int64
	}{
		{"33554432", 1 << 20, 0},
		{"17179869184", 64 << 20, 4},
		{"-1", 64 << 20, maxExtraJournals},
	} {
		cfg := DefaultConfig(1)
		var err error
		if cfg.Node.Broker, err = metadata.NewBrokerConfig([]metadata.Config{{Name: "pawl.disk.max.bytes", Value: tc.maxBytes}}); err != nil {
			t.Fatal(err)
		}
		if _, err := cfg.fitToDisks(largeDisk{vfs.OS(t.TempDir())}, nil); err != nil {
			t.Fatal(err)
		}
		if got := cfg.Storage; got.JournalFileBytes != tc.fileBytes || got.ExtraJournals != tc.extra {
			t.Errorf("pawl.disk.max.bytes=%s gives %v, want files of %d bytes and %d extra", tc.maxBytes, got, tc.fileBytes, tc.extra)
		}
	}
}
