package metadata

import (
	"encoding/binary"
	"errors"
	"fmt"
	"iter"
)

// MirrorState is the state of a topic that a cluster link has created.
type MirrorState string

// The states of a mirror. The metadata log stores their text. The last two are final, and accept producers.
const (
	MirrorActive     MirrorState = "mirroring"
	MirrorFailed     MirrorState = "failed" // cannot continue; it keeps its records, and may fail over
	MirrorPromoted   MirrorState = "promoted"
	MirrorFailedOver MirrorState = "failed-over"
)

var errUnknownLink = errors.New("no such link")

// Mirror is the record that ties a topic to a cluster link, or unties it if Link is 0.
type Mirror struct {
	Topic  TopicID
	Link   LinkID
	Source TopicID // the topic's id on the source; zero if the source has no topic ids
	State  MirrorState
	Reason string   // why it has failed
	Local  []string // the settings that a user has set here, which the link leaves alone
}

// ReadOnly reports whether the topic rejects every writer but its link. r may be nil.
func (r *Mirror) ReadOnly() bool {
	return r != nil && (r.State == MirrorActive || r.State == MirrorFailed)
}

// Follows reports whether a link may change the topic. r may be nil.
func (r *Mirror) Follows(link LinkID) bool {
	return r != nil && r.Link == link && r.State == MirrorActive
}

func (*Mirror) kind() recordKind { return kindMirror }

func (r *Mirror) String() string {
	return fmt.Sprintf("mirror topic=%s link=%d source=%s state=%s reason=%q local=%v", r.Topic, r.Link, r.Source, r.State, r.Reason, r.Local)
}

func (r *Mirror) encode(b []byte) []byte {
	b = binary.AppendVarint(append(b, r.Topic[:]...), int64(r.Link))
	b = appendString(append(b, r.Source[:]...), string(r.State))
	b = binary.AppendUvarint(appendString(b, r.Reason), uint64(len(r.Local)))
	for _, name := range r.Local {
		b = appendString(b, name)
	}
	return b
}

func (d *decoder) mirror() *Mirror {
	r := &Mirror{Topic: d.id(), Link: LinkID(d.int64()), Source: d.id(), State: MirrorState(d.string()), Reason: d.string()}
	for range d.length(1) {
		r.Local = append(r.Local, d.string())
	}
	return r
}

// Mirrors iterates over a link's topics outside the trash, in any state, sorted by name.
func (m Image) Mirrors(link LinkID) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		for t := range m.Topics() {
			if t.Mirror != nil && t.Mirror.Link == link && !yield(t) {
				return
			}
		}
	}
}

func (m *Image) setMirror(r *Mirror) error {
	old, ok := m.TopicByID(r.Topic)
	if !ok {
		return ErrUnknownTopicID
	}
	t := *old
	if r.Link == 0 {
		m.removeMirror(old)
		t.Mirror = nil
	} else {
		if _, ok := m.LinkByID(r.Link); !ok {
			return errUnknownLink
		}
		if old.Mirror != nil {
			m.removeFromHash(old.Mirror)
		}
		m.addToHash(r)
		t.Mirror = r
	}
	m.replaceTopic(&t)
	return nil
}

// removeMirror drops a topic's checkpoints, and takes its Mirror out of the Hash.
func (m *Image) removeMirror(t *Topic) {
	if t.Mirror == nil {
		return
	}
	m.removeFromHash(t.Mirror)
	m.mirrorCheckpoints = cloneTree(m.mirrorCheckpoints, byKey)
	for i := range t.Partitions {
		if c, ok := treeDelete(m.mirrorCheckpoints, keyOf(t.ID, i)); ok {
			m.removeFromHash(c)
		}
	}
}

func sameMirror(a, b *Mirror) bool {
	return a == b || a != nil && b != nil && hashRecord(a) == hashRecord(b)
}

// MirrorCheckpoint is the record with what a link must remember of a partition beside its log, such as the source's
// leader epoch.
type MirrorCheckpoint struct {
	Topic   TopicID
	Index   int32
	Version int64  // counts the partition's checkpoints
	Data    []byte // only the link's engine parses it
}

func (*MirrorCheckpoint) kind() recordKind { return kindMirrorCheckpoint }

func (r *MirrorCheckpoint) String() string {
	return fmt.Sprintf("mirror checkpoint topic=%s index=%d version=%d data=%q", r.Topic, r.Index, r.Version, r.Data)
}

func (r *MirrorCheckpoint) encode(b []byte) []byte {
	b = binary.AppendVarint(append(b, r.Topic[:]...), int64(r.Index))
	return appendString(binary.AppendVarint(b, r.Version), string(r.Data))
}

// MirrorCheckpoint returns a partition's checkpoint. Before the first, it has version 0 and no data.
func (m Image) MirrorCheckpoint(id TopicID, index int32) MirrorCheckpoint {
	if c, ok := treeLookup(m.mirrorCheckpoints, keyOf(id, index)); ok {
		return *c
	}
	return MirrorCheckpoint{Topic: id, Index: index}
}

// setMirrorCheckpoint clones the tree, which earlier images share.
func (m *Image) setMirrorCheckpoint(r *MirrorCheckpoint) error {
	if t, ok := m.TopicByID(r.Topic); !ok || t.Mirror == nil || r.Index < 0 || r.Index >= t.Partitions {
		return errors.New("no such partition of a mirror")
	}
	m.mirrorCheckpoints = cloneTree(m.mirrorCheckpoints, byKey)
	if old, ok := m.mirrorCheckpoints.ReplaceOrInsert(keyed[MirrorCheckpoint]{keyOf(r.Topic, r.Index), r}); ok {
		m.removeFromHash(old.value)
	}
	m.addToHash(r)
	return nil
}
