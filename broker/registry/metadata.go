package registry

import (
	"bytes"
	"crypto/md5"
	"encoding/binary"
	"encoding/json"
	"maps"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// This file handles a schema's "metadata" in Confluent's API: the tags and properties that users attach to a schema.
// The registry stores it as JSON text.

// versionProperty is left out when a new version of a subject inherits the metadata of the latest, because it describes
// only its own version.
const versionProperty = "confluent:version"

// metadata is a schema's decoded metadata. Its maps are encoded with sorted keys.
type metadata struct {
	Tags       map[string][]string `json:"tags,omitempty"`
	Properties map[string]string   `json:"properties,omitempty"`
	Sensitive  []string            `json:"sensitive,omitempty"`
}

func parseMetadata(text string) (m metadata, err error) {
	if text == "" {
		return m, nil
	}
	decoder := json.NewDecoder(strings.NewReader(text))
	decoder.DisallowUnknownFields()
	return m, decoder.Decode(&m)
}

// String returns the stored form, which is "" for empty metadata.
func (m metadata) String() string {
	if len(m.Tags)+len(m.Properties)+len(m.Sensitive) == 0 {
		return ""
	}
	text, _ := json.Marshal(m) // strings always encode
	return string(text)
}

// mergeMetadata combines layers of metadata, of which the later take precedence.
func mergeMetadata(layers ...string) (metadata, error) {
	merged := metadata{Tags: map[string][]string{}, Properties: map[string]string{}}
	for _, text := range layers {
		layer, err := parseMetadata(text)
		if err != nil {
			return metadata{}, invalidf("metadata: %v", err)
		}
		maps.Copy(merged.Tags, layer.Tags)
		maps.Copy(merged.Properties, layer.Properties)
		merged.Sensitive = append(merged.Sensitive, layer.Sensitive...)
	}
	slices.Sort(merged.Sensitive)
	merged.Sensitive = slices.Compact(merged.Sensitive)
	return merged, nil
}

// withConfigured merges a schema's own metadata with what its subject's settings add. The subject's default metadata
// has the lowest precedence, and its override metadata the highest.
func withConfigured(own string, s Settings) (string, error) {
	merged, err := mergeMetadata(s.Option(OptionDefaultMetadata), own, s.Option(OptionOverrideMetadata))
	return merged.String(), err
}

// property returns a property of stored metadata, or "".
func property(text, name string) string {
	m, _ := parseMetadata(text) // imported metadata may have unknown fields; the known ones are still decoded
	return m.Properties[name]
}

// compactObject removes the white space of a JSON object. null and {} become "".
func compactObject(field, text string) (string, error) {
	if text == "" {
		return "", nil
	}
	var compact bytes.Buffer
	err := json.Compact(&compact, []byte(text))
	switch text = compact.String(); {
	case err == nil && (text == "null" || text == "{}"):
		return "", nil
	case err != nil || text[0] != '{':
		return "", invalidf("%s is not a JSON object", field)
	}
	return text, nil
}

// hasFields reports whether text is a JSON object other than {}.
func hasFields(text string) bool {
	compact, _ := compactObject("", text)
	return compact != ""
}

// hasProperties reports whether stored metadata has all of the properties.
func hasProperties(text string, wanted []rw.Option) bool {
	m, _ := parseMetadata(text) // as in property
	return !slices.ContainsFunc(wanted, func(p rw.Option) bool {
		value, ok := m.Properties[p.Name]
		return !ok || value != p.Value
	})
}

// GUIDOf returns the GUID of a new schema: the MD5 of its text, references, metadata and rules.
func GUIDOf(c rw.Content) schema.GUID {
	input := []byte(c.Text)
	for _, r := range c.References {
		input = append(input, r.Name+r.Subject...)
		input = binary.BigEndian.AppendUint32(input, uint32(r.Version))
	}
	return md5.Sum(append(input, c.Metadata+c.RuleSet...))
}
