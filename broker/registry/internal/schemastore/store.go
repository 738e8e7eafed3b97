package schemastore

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// store is the schema registry's state in memory, built from the records of its topic.
//
// A schema is content with an id. A version gives a schema a number within a subject, and several versions may use one
// schema. A schema may reference versions, and is then their referrer. Once its last version is permanently deleted, a
// schema is retired: it keeps only its id, GUID and checksum.
//
// Each table is a sorted set of rows, in the order that newStore defines. A lookup takes a row in which only the key
// fields are set. table.from yields the rows from such a key on, for as long as its predicate holds.
type store struct {
	schemas  table[*rw.Schema] // by id; they are immutable
	versions table[rw.Version]
	settings table[rw.Settings]

	// The indexes omit retired schemas.

	byGUID    table[*rw.Schema]
	byContent table[*rw.Schema]
	uses      table[rw.Version] // the versions, by the id of their schema
	referrers table[rw.Version] // a row per reference: Subject and Version are its target, and ID is the referrer

	gap       idGap
	rollback  rollback
	subjects  subjectSizes
	users     userShares
	sizeBytes int
	// digest is the sum of the hashes of all versions and settings. It tells a client whether the pages of a listing
	// describe the same state.
	digest uint64
}

func newStore() *store {
	s := store{subjects: newSubjectSizes(), users: newUserShares()}
	byID := func(a, b *rw.Schema) int { return cmp.Compare(a.ID, b.ID) }
	s.schemas.compare = byID
	s.versions.compare = rw.CompareVersions
	s.settings.compare = func(a, b rw.Settings) int { return strings.Compare(a.Subject, b.Subject) }
	s.byGUID.compare = func(a, b *rw.Schema) int { return cmp.Or(bytes.Compare(a.GUID[:], b.GUID[:]), byID(a, b)) }
	s.byContent.compare = func(a, b *rw.Schema) int { return cmp.Or(compareContents(&a.Content, &b.Content), byID(a, b)) }
	s.uses.compare = func(a, b rw.Version) int { return cmp.Or(cmp.Compare(a.ID, b.ID), rw.CompareVersions(a, b)) }
	s.referrers.compare = func(a, b rw.Version) int { return cmp.Or(rw.CompareVersions(a, b), cmp.Compare(a.ID, b.ID)) }
	return &s
}

func compareContents(a, b *rw.Content) int {
	if order := strings.Compare(a.Text, b.Text); order != 0 {
		return order
	}
	references := slices.CompareFunc(a.References, b.References, func(a, b rw.Reference) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
	})
	return cmp.Or(cmp.Compare(a.Format, b.Format), references, strings.Compare(a.Metadata, b.Metadata), strings.Compare(a.RuleSet, b.RuleSet))
}

func hashOf(value []byte) uint64 {
	sum := sha256.Sum256(value)
	return binary.BigEndian.Uint64(sum[:])
}

// schemaBytes returns the size of a schema, or 0 if it has not been replayed.
func (s *store) schemaBytes(id schema.ID) int {
	if found, ok := s.schemas.get(&rw.Schema{ID: id}); ok {
		return found.Size()
	}
	return 0
}

func (s *store) putSchema(added *rw.Schema) {
	for v := range s.usesOf(added.ID) { // in a compacted log a version may precede its schema
		s.subjects.add(v.Subject, 0, added.Size()-s.schemaBytes(added.ID))
	}
	if old, ok := s.schemas.get(added); ok {
		s.sizeBytes -= rowBytes + old.Size()
		s.byGUID.remove(old)
		s.byContent.remove(old)
		for _, r := range old.References {
			s.referrers.remove(rw.Version{Subject: r.Subject, Version: r.Version, ID: old.ID})
		}
	}
	if added.GUID == s.gap.guid {
		s.gap.pending = 0
	}
	s.rollback.replay(added)
	s.schemas.put(added)
	s.sizeBytes += rowBytes + added.Size()
	if !added.Retired() {
		s.byGUID.put(added)
		s.byContent.put(added)
	}
	for _, r := range added.References {
		s.referrers.put(rw.Version{Subject: r.Subject, Version: r.Version, ID: added.ID})
	}
}

func (s *store) putVersion(v rw.Version) {
	s.removeVersion(v)
	s.versions.put(v)
	s.uses.put(v)
	s.subjects.add(v.Subject, 1, s.schemaBytes(v.ID))
	s.sizeBytes += rowBytes + v.Size()
	s.digest += hashOf(versionRecord(v).Value)
}

func (s *store) removeVersion(key rw.Version) {
	if old, ok := s.versions.get(key); ok {
		s.versions.remove(old)
		s.uses.remove(old)
		s.subjects.add(old.Subject, -1, -s.schemaBytes(old.ID))
		s.sizeBytes -= rowBytes + old.Size()
		s.digest -= hashOf(versionRecord(old).Value)
	}
}

func (s *store) putSettings(settings rw.Settings) {
	s.removeSettings(settings.Subject)
	s.settings.put(settings)
	s.sizeBytes += rowBytes + settings.Size()
	s.digest += hashOf(settingsRecord(settings).Value)
}

func (s *store) removeSettings(subject string) {
	if old, ok := s.settings.get(rw.Settings{Subject: subject}); ok {
		s.settings.remove(old)
		s.sizeBytes -= rowBytes + old.Size()
		s.digest -= hashOf(settingsRecord(old).Value)
	}
}

// schema returns the schema with an id, unless it is unknown or retired.
func (s *store) schema(id schema.ID) (rw.Schema, error) {
	found, ok := s.schemas.get(&rw.Schema{ID: id})
	if !ok || found.Retired() {
		return rw.Schema{}, rw.NoSuchSchema(id)
	}
	return *found, nil
}

// withContent returns the schema with the lowest id that has a content.
func (s *store) withContent(c rw.Content) (rw.Schema, bool) {
	for found := range s.byContent.from(&rw.Schema{Content: c}, func(row *rw.Schema) bool { return row.Equal(c) }) {
		return *found, true
	}
	return rw.Schema{}, false
}

func (s *store) versionsOf(subject string) []rw.Version {
	return slices.Collect(s.versions.from(rw.Version{Subject: subject}, func(v rw.Version) bool { return v.Subject == subject }))
}

func (s *store) usesOf(id schema.ID) iter.Seq[rw.Version] {
	return s.uses.from(rw.Version{ID: id}, func(v rw.Version) bool { return v.ID == id })
}

// referrersOf yields a row of referrers for each schema that references a version, from the id key.ID on.
func (s *store) referrersOf(key rw.Version) iter.Seq[rw.Version] {
	return s.referrers.from(key, func(r rw.Version) bool { return rw.CompareVersions(r, key) == 0 })
}

// settingsOf returns the state of a subject without its versions.
func (s *store) settingsOf(subject string) rw.SubjectState {
	own, _ := s.settings.get(rw.Settings{Subject: subject})
	global, _ := s.settings.get(rw.Settings{Subject: rw.Global})
	own.Subject = subject
	return rw.SubjectState{Own: own, Global: global}
}

func (s *store) stateOf(subject string) rw.SubjectState {
	state := s.settingsOf(subject)
	state.Versions = s.versionsOf(subject)
	return state
}

// first returns the first value of a sequence that satisfies wanted.
func first[T any](values iter.Seq[T], wanted func(T) bool) (found T, ok bool) {
	for v := range values {
		if wanted(v) {
			return v, true
		}
	}
	return found, false
}

func isLive(v rw.Version) bool { return !v.Deleted }
