package journaldir

import (
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"

	"github.com/pawlbroker/pawl/storage/checkpoint"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	// Name is the entry of a data directory that is either the journal or the marker.
	Name = "journal"
	// movingName is the journal of a data directory that has no entry Name, and a leftover in one that has a marker.
	movingName = "journal.moving"
	// suffix ends the names of journal files, and of the journals on a volume.
	suffix = ".journal"

	markerFormat = "version 1\nvolume %q\nname %q\nprevious %q\nhome %q\n"
)

// A marker says where the journal of a data directory is.
type marker struct {
	volume   string // the path of the volume
	name     string // the journal's directory on the volume
	previous string // its former name while it is being renamed, or ""
	home     string // the path of the data directory that wrote the marker
}

func (m marker) encode() []byte {
	return fmt.Appendf(nil, markerFormat, m.volume, m.name, m.previous, m.home)
}

func decodeMarker(b []byte) (*marker, error) {
	var m marker
	_, err := fmt.Sscanf(string(b), markerFormat, &m.volume, &m.name, &m.previous, &m.home)
	hasValidNames := isJournalName(m.name) && (m.previous == "" || isJournalName(m.previous))
	if err != nil || m.volume == "" || !hasValidNames {
		return nil, fmt.Errorf("the file %s has an unknown format: run the release that wrote it", Name)
	}
	return &m, nil
}

// names reports whether the marker refers to a directory of a volume. m may be nil.
func (m *marker) names(dir string) bool { return m != nil && (dir == m.name || dir == m.previous) }

// readMarker returns the marker of a data directory, or nil if it has none. A corrupt one is a *vfs.CorruptionError.
func readMarker(data vfs.FS, file string) (*marker, error) {
	if _, err := data.List(file); !errors.Is(err, syscall.ENOTDIR) {
		return nil, err
	}
	payload, err := checkpoint.Read(data, file)
	if errors.Is(err, syscall.EIO) { // only an error that persists counts
		payload, err = checkpoint.Read(data, file)
	}
	if errors.Is(err, syscall.EIO) {
		err = &vfs.CorruptionError{File: file, What: "unreadable: " + err.Error()}
	}
	if err != nil {
		return nil, err
	}
	return decodeMarker(payload)
}

// An Owner identifies a data directory in the names of its journals.
type Owner struct{ Node, Cluster, Directory string }

func (o Owner) prefix() string { return "node" + o.Node + "." + o.Cluster + "." + o.Directory }

func isJournalName(name string) bool {
	return strings.HasSuffix(name, suffix) && path.Base(name) == name
}

// ParseName returns the owner of an entry of a volume, if that is a journal.
func ParseName(name string) (Owner, bool) {
	rest, ok := strings.CutPrefix(name, "node")
	parts := strings.Split(rest, ".")
	if !ok || !isJournalName(name) || len(parts) < 5 {
		return Owner{}, false
	}
	// A configured cluster id may have dots. The directory id, the random number and the suffix follow it.
	directory := len(parts) - 3
	return Owner{Node: parts[0], Cluster: strings.Join(parts[1:directory], "."), Directory: parts[directory]}, true
}

// Uses reports whether a data directory uses or awaits an entry of a volume, or has a marker that cannot be read.
func Uses(data vfs.FS, name string) bool {
	m, err := readMarker(data, Name)
	if m == nil && err == nil {
		m, err = readMarker(data, path.Join(AwaitedDir, Name))
	}
	return err != nil || m.names(name)
}
