package metadata

import (
	"encoding/binary"
	"fmt"
)

// LinkOwner is the record that marks an ACL, a quota or a group setting as a link's copy, which that link may change.
// The entry's next record clears the mark. It also marks the topic names that a link has released.
type LinkOwner struct {
	Key  string // the encoding of a record that names the entry
	Link LinkID
}

func (*LinkOwner) kind() recordKind { return kindLinkOwner }

func (r *LinkOwner) String() string { return fmt.Sprintf("owner link=%d key=%q", r.Link, r.Key) }

func (r *LinkOwner) encode(b []byte) []byte {
	return binary.AppendVarint(appendString(b, r.Key), int64(r.Link))
}

// ownerKey returns the key of the entry that r changes, or "" if it can have no owner.
func ownerKey(r Record) string {
	switch entry := r.(type) {
	case *ACLChange:
		r = &ACLChange{ACL: entry.ACL}
	case *ClientQuota:
		r = &ClientQuota{Entity: entry.Entity, Key: entry.Key}
	case *ConfigureGroup:
		r = &ConfigureGroup{Group: entry.Group, Name: entry.Name}
	default:
		return ""
	}
	return string(r.encode([]byte{byte(r.kind())}))
}

// OwnerRecord returns the record that follows an ACLChange, a ClientQuota or a ConfigureGroup of a link.
func OwnerRecord(link LinkID, r Record) *LinkOwner { return &LinkOwner{ownerKey(r), link} }

// Owner returns the link that has created the entry that an ACLChange, a ClientQuota or a ConfigureGroup names, or 0.
func (m Image) Owner(r Record) LinkID {
	if key := ownerKey(r); key != "" {
		if owned, ok := treeGet(m.linkOwners, &LinkOwner{Key: key}); ok {
			return owned.Link
		}
	}
	return 0
}

// ReleaseRecord returns the record after which Released is true.
func ReleaseRecord(link LinkID, topic string) *LinkOwner {
	return &LinkOwner{string(binary.AppendVarint([]byte{byte(kindMirror)}, int64(link))) + topic, link}
}

// Released reports whether a topic of this name was promoted or failed over. The link never mirrors it again, even if
// it is deleted here.
func (m Image) Released(link LinkID, topic string) bool {
	_, ok := treeGet(m.linkOwners, ReleaseRecord(link, topic))
	return ok
}

// setOwner sets a mark, or clears it if r.Link is 0. It clones the tree, which earlier images share.
func (m *Image) setOwner(r *LinkOwner) {
	m.linkOwners = cloneTree(m.linkOwners, func(a, b *LinkOwner) bool { return a.Key < b.Key })
	if old, ok := m.linkOwners.Delete(r); ok {
		m.removeFromHash(old)
	}
	if r.Link != 0 {
		m.linkOwners.ReplaceOrInsert(r)
		m.addToHash(r)
	}
}
