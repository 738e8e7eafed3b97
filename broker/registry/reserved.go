package registry

import (
	"context" //pawl:allow sync contexts are only passed on to Send and Backoff
	"fmt"
	"maps"
	"slices"
	"strings"

	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
)

// reservedProperty is the property of the metadata that lists the reserved field names, separated by commas.
const reservedProperty = "confluent:reserved"

// fieldLister is implemented by the schemas of all formats.
type fieldLister interface{ FieldNames() []string }

func reservedNames(metadata string) map[string]bool {
	names := map[string]bool{}
	for name := range strings.SplitSeq(property(metadata, reservedProperty), ",") {
		names[strings.TrimSpace(name)] = true
	}
	delete(names, "")
	return names
}

// checkReserved applies OptionValidateFields: the candidate has no field that it reserves, and keeps the reservations
// of the last of versions if that is in its group.
func (c *Client) checkReserved(ctx context.Context, cand *candidate, versions []rw.Version) (problems []string, err error) {
	if cand.settings.Option(OptionValidateFields) != "true" {
		return nil, nil
	}
	reserved := reservedNames(cand.content.Metadata)
	for _, name := range cand.parsed.(fieldLister).FieldNames() {
		if reserved[name] {
			problems = append(problems, fmt.Sprintf("a field of the new schema conflicts with the reserved field %s", name))
		}
	}
	if len(versions) == 0 {
		return problems, nil
	}
	old, err := c.Schema(ctx, versions[len(versions)-1].ID)
	if err != nil || !cand.isInGroupOf(old) {
		return problems, err
	}
	for _, name := range slices.Sorted(maps.Keys(reservedNames(old.Metadata))) {
		if !reserved[name] {
			problems = append(problems, fmt.Sprintf("the new schema has the reserved field %s removed from %s", name, reservedProperty))
		}
	}
	return problems, nil
}
