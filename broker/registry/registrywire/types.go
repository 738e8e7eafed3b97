// Package registrywire defines the data of the schema registry, and the private requests by which its coordinator is
// reached. broker/registry/DESIGN.md explains their use.
package registrywire

import (
	"cmp"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// Global stands for the whole registry where settings name a subject.
const Global = ""

// Content is what identifies a schema: equal contents get the same id.
type Content struct {
	Format     schema.Format
	Text       string
	References []Reference
	// Metadata and RuleSet are JSON objects, or empty. The coordinator does not interpret them.
	Metadata, RuleSet string
}

// Reference names another schema that a schema uses.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int32  `json:"version"`
}

// Matches reports whether a stored content is the wanted one. Metadata or rules that wanted lacks are not compared.
func (c Content) Matches(wanted Content) bool {
	return c.Format == wanted.Format && c.Text == wanted.Text && slices.Equal(c.References, wanted.References) &&
		(wanted.Metadata == "" || c.Metadata == wanted.Metadata) && (wanted.RuleSet == "" || c.RuleSet == wanted.RuleSet)
}

// Equal reports whether two contents are identical.
func (c Content) Equal(other Content) bool { return c.Matches(other) && other.Matches(c) }

// Schema is a content with its identifiers.
type Schema struct {
	ID   schema.ID
	GUID schema.GUID
	Content
}

// Retired reports whether the last version with this schema was permanently deleted. Only the identifiers remain, so
// that the id never gets another meaning.
func (s Schema) Retired() bool { return s.Format == "" }

// Retire returns s as a retired schema. Its Text is a checksum of the former content, since the GUID proves nothing: an
// import chooses it.
func (s Schema) Retire() Schema {
	checksum := s.Text
	if !s.Retired() {
		checksum = strconv.FormatUint(uint64(crc32.ChecksumIEEE(encode(&Schema{Content: s.Content}, (*coder).schema))), 16)
	}
	return Schema{ID: s.ID, GUID: s.GUID, Content: Content{Text: checksum}}
}

// Reserved reports whether the schema has only an id, which another registry has issued. An import may fill it in.
func (s Schema) Reserved() bool { return s.Retired() && s.Text == "" && s.GUID == schema.GUID{} }

// SameAs reports whether two schemas have, or had, the same content. A retired one may lack its checksum.
func (s Schema) SameAs(other Schema) bool {
	if s.Reserved() || other.Reserved() {
		return true
	}
	if !s.Retired() && !other.Retired() {
		return s.Equal(other.Content)
	}
	a, b := s.Retire().Text, other.Retire().Text
	return s.GUID == other.GUID && (a == b || a == "" || b == "")
}

// Version is one version of a subject.
type Version struct {
	Subject string
	Version int32
	ID      schema.ID
	// Deleted means soft-deleted. A version that is not deleted is called live.
	Deleted bool
	// Imported means that the text is as another registry has printed it.
	Imported bool
}

// CompareVersions orders by subject, then by version.
func CompareVersions(a, b Version) int {
	return cmp.Or(strings.Compare(a.Subject, b.Subject), cmp.Compare(a.Version, b.Version))
}

// Mode says which changes are allowed.
type Mode string

// The modes.
const (
	ReadWrite Mode = "READWRITE"
	ReadOnly  Mode = "READONLY"
	// ReadOnlyOverride, as the global mode, also overrides the modes of subjects.
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	// Import accepts only schemas that come with their ids.
	Import Mode = "IMPORT"
)

// Option is one setting of a configuration. Package registry defines the names.
type Option struct{ Name, Value string }

// Settings are those that were set for a subject, or for Global.
type Settings struct {
	Subject string
	Mode    Mode     // empty if not set
	Config  []Option // sorted by name
}

// Option returns the value of an option, or "" if it is not set.
func (s Settings) Option(name string) string {
	if i := slices.IndexFunc(s.Config, func(o Option) bool { return o.Name == name }); i >= 0 {
		return s.Config[i].Value
	}
	return ""
}

// Equal reports whether two settings are identical.
func (s Settings) Equal(other Settings) bool {
	return s.Subject == other.Subject && s.Mode == other.Mode && slices.Equal(s.Config, other.Config)
}

// SubjectState is everything about a subject on which a registration depends.
type SubjectState struct {
	Versions    []Version // in order, including the deleted ones
	Own, Global Settings
}

// Equal reports whether two states are identical.
func (s SubjectState) Equal(other SubjectState) bool {
	return slices.Equal(s.Versions, other.Versions) && s.Own.Equal(other.Own) && s.Global.Equal(other.Global)
}

// Mode returns the mode that applies to the subject.
func (s SubjectState) Mode() Mode {
	if s.Global.Mode == ReadOnlyOverride {
		return ReadOnlyOverride
	}
	return cmp.Or(s.Own.Mode, s.Global.Mode, ReadWrite)
}

// CheckWritable returns an error if the subject is read-only.
func (s SubjectState) CheckWritable() error {
	switch mode := s.Mode(); {
	case mode != ReadOnly && mode != ReadOnlyOverride:
		return nil
	case s.Own.Subject == Global:
		return Errorf(NotPermitted, "The registry is in read-only mode")
	}
	return Errorf(NotPermitted, "Subject '%s' is in read-only mode", s.Own.Subject)
}

// CheckMode returns an error unless the subject has the mode that a registration needs: ReadWrite or Import.
func (s SubjectState) CheckMode(needed Mode) error {
	switch err := s.CheckWritable(); {
	case err != nil || s.Mode() == needed:
		return err
	case needed == Import:
		return Errorf(NotPermitted, "Subject '%s' is not in import mode, so a schema cannot choose its id", s.Own.Subject)
	}
	return Errorf(NotPermitted, "Subject '%s' is in import mode, so a schema needs an id", s.Own.Subject)
}

// Live returns the versions that are not deleted.
func Live(versions []Version) []Version {
	return slices.DeleteFunc(slices.Clone(versions), func(v Version) bool { return v.Deleted })
}

// Entries is a part of the registry's state.
type Entries struct {
	Schemas  []Schema
	Versions []Version
	Settings []Settings
}
