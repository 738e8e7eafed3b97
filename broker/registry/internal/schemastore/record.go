package schemastore

// This file encodes and replays the records of __pawl_schemas, the compacted topic that stores the schema registry. Each
// record holds one entry: a schema, a version of a subject, or the settings of a subject or of the whole registry. The
// key identifies the entry, and the value is a registrywire.Entries that contains only that entry.

import (
	"bytes"
	"encoding/binary"

	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// The first byte of a key.
const (
	schemaKey   = 'S' // followed by the id
	versionKey  = 'V' // followed by the version and the subject
	settingsKey = 'C' // followed by the subject

	// numberedKeyBytes is the size of that byte and the id or version after it.
	numberedKeyBytes = 5
)

func keyOfSchema(s rw.Schema) []byte {
	return binary.BigEndian.AppendUint32([]byte{schemaKey}, uint32(s.ID))
}

func keyOfVersion(v rw.Version) []byte {
	return append(binary.BigEndian.AppendUint32([]byte{versionKey}, uint32(v.Version)), v.Subject...)
}

func keyOfSettings(s rw.Settings) []byte { return append([]byte{settingsKey}, s.Subject...) }

func schemaRecord(s rw.Schema) coordination.Record {
	return coordination.Record{Key: keyOfSchema(s), Value: rw.Entries{Schemas: []rw.Schema{s}}.Encode()}
}

func versionRecord(v rw.Version) coordination.Record {
	return coordination.Record{Key: keyOfVersion(v), Value: rw.Entries{Versions: []rw.Version{v}}.Encode()}
}

// settingsRecord returns a tombstone if nothing is set.
func settingsRecord(s rw.Settings) coordination.Record {
	if s.Mode == "" && len(s.Config) == 0 {
		return coordination.Record{Key: keyOfSettings(s)}
	}
	return coordination.Record{Key: keyOfSettings(s), Value: rw.Entries{Settings: []rw.Settings{s}}.Encode()}
}

// replay applies a record. It looks at no other key, so that the result does not depend on what compaction has removed.
func (s *store) replay(r coordination.Record) error {
	if r.Value == nil {
		return s.replayTombstone(r.Key)
	}
	e, err := rw.DecodeEntries(r.Value)
	switch {
	case err != nil:
		return err
	case len(e.Schemas) == 1 && bytes.Equal(r.Key, keyOfSchema(e.Schemas[0])):
		s.putSchema(&e.Schemas[0])
	case len(e.Versions) == 1 && bytes.Equal(r.Key, keyOfVersion(e.Versions[0])):
		s.putVersion(e.Versions[0])
	case len(e.Settings) == 1 && bytes.Equal(r.Key, keyOfSettings(e.Settings[0])):
		s.putSettings(e.Settings[0])
	default:
		return rw.ErrMalformed
	}
	return nil
}

// replayTombstone removes a version or settings. A schema has no tombstone: a deleted one keeps a record, so that its
// id is never reused.
func (s *store) replayTombstone(key []byte) error {
	switch {
	case len(key) >= numberedKeyBytes && key[0] == versionKey:
		s.removeVersion(rw.Version{Subject: string(key[numberedKeyBytes:]), Version: int32(binary.BigEndian.Uint32(key[1:]))})
	case len(key) > 0 && key[0] == settingsKey:
		s.removeSettings(string(key[1:]))
	default:
		return rw.ErrMalformed
	}
	return nil
}
