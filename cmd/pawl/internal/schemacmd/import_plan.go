package schemacmd

import (
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// plan is the difference between the source and the target of an import. After a complete import it has no
// changes, which is how the import is verified and why it can be repeated.
type plan struct {
	register []*storedVersion // each after the versions that it references
	delete   []*storedVersion // to soft-delete, each before the versions that it references
	configs  []string         // subjects whose config differs, or registryclient.Global
	modes    []string         // likewise

	conflicts  []string // what the target has that contradicts the source
	uncopyable []string // what the source has that cannot be copied, each with the reason
	extra      int      // versions that only the target has, and keeps
}

func (p *plan) changes() int { return len(p.register) + len(p.delete) + len(p.configs) + len(p.modes) }

func newPlan(source, target *snapshot) *plan {
	p := new(plan)
	for _, name := range source.contexts {
		p.uncopyable = append(p.uncopyable, fmt.Sprintf("context %s: only the default context is copied", terminal.Quote(name)))
	}
	targetByID := map[schema.ID]*storedVersion{}
	for _, v := range target.versions {
		targetByID[v.ID] = v
		if source.byKey[v.key()] == nil {
			p.extra++
		}
	}
	for _, v := range p.dependencyOrder(source) {
		existing := target.byKey[v.key()]
		if conflict := findConflict(v, existing, targetByID[v.ID]); conflict != "" {
			p.conflicts = append(p.conflicts, fmt.Sprintf("%s: %s", v.key(), conflict))
			continue
		}
		if existing == nil {
			p.register = append(p.register, v)
		} else if v.GUID != "" && v.GUID != existing.GUID {
			p.uncopyable = append(p.uncopyable, fmt.Sprintf("%s: its GUID %s is %s in the target, so records with the former in a header cannot be read",
				v.key(), terminal.Quote(v.GUID), terminal.Quote(existing.GUID)))
		}
		if v.deleted && (existing == nil || !existing.deleted) {
			p.delete = append(p.delete, v)
		}
	}
	slices.Reverse(p.delete)
	for _, subject := range slices.Sorted(maps.Keys(source.scopes)) {
		want, got := source.scopes[subject], target.scopes[subject]
		if !sameJSON(want.settings, got.settings) {
			p.configs = append(p.configs, subject)
		}
		if want.mode != got.mode {
			p.modes = append(p.modes, subject)
		}
	}
	return p
}

// findConflict says why v cannot be in the target, or returns "". existing is the target's version with the
// same subject and number, and sameID is one with the same id. Either may be nil.
func findConflict(v, existing, sameID *storedVersion) string {
	switch {
	case existing != nil && existing.ID != v.ID:
		return fmt.Sprintf("its id is %d in the source and %d in the target", v.ID, existing.ID)
	case existing != nil && differingPart(v, existing) != "":
		return "the target has it with other " + differingPart(v, existing)
	case existing != nil && existing.deleted && !v.deleted:
		return "it is soft-deleted in the target, but not in the source"
	case existing == nil && sameID != nil && differingPart(v, sameID) != "":
		return fmt.Sprintf("the target uses its id %d for another schema, in %s", v.ID, sameID.key())
	}
	return ""
}

// differingPart names the first part in which two schemas differ, or returns "".
func differingPart(a, b *storedVersion) string {
	switch {
	case a.Format() != b.Format() || a.Text != b.Text:
		return "text"
	case !slices.Equal(a.References, b.References):
		return "references"
	case !sameJSON(a.Metadata, b.Metadata):
		return "metadata"
	case !sameJSON(a.RuleSet, b.RuleSet):
		return "rules"
	}
	return ""
}

// sameJSON compares two objects, and takes an absent one for empty.
func sameJSON(a, b map[string]any) bool { return maps.EqualFunc(a, b, reflect.DeepEqual) }

// dependencyOrder returns the source's versions, each after those that it references. It moves those with a
// reference that is missing or circular to p.uncopyable.
func (p *plan) dependencyOrder(source *snapshot) (ordered []*storedVersion) {
	copyable := map[*storedVersion]bool{} // false also while the version is being visited
	var visit func(*storedVersion) bool
	visit = func(v *storedVersion) bool {
		if ok, visited := copyable[v]; visited {
			return ok
		}
		copyable[v] = false
		for _, ref := range v.References {
			key := versionKey{ref.Subject, ref.Version}
			if source.byKey[key] == nil || !visit(source.byKey[key]) {
				p.uncopyable = append(p.uncopyable, fmt.Sprintf("%s: it references %s, which is missing or cannot be copied", v.key(), key))
				return false
			}
		}
		copyable[v] = true
		ordered = append(ordered, v)
		return true
	}
	for _, v := range source.versions {
		visit(v)
	}
	return ordered
}

// remaining names each change of the plan. In a plan made after an import, these are the items that were not copied.
// The names are also the keys of importer.rejected, which has the target's reasons.
func (p *plan) remaining() (items []string) {
	for _, v := range p.register {
		items = append(items, v.key().String())
	}
	for _, v := range p.delete {
		items = append(items, deletionItem(v))
	}
	for _, subject := range p.configs {
		items = append(items, configItem(subject))
	}
	for _, subject := range p.modes {
		items = append(items, modeItem(subject))
	}
	return items
}

func deletionItem(v *storedVersion) string { return "soft delete of " + v.key().String() }
func configItem(subject string) string     { return "config of " + scopeName(subject) }
func modeItem(subject string) string       { return "mode of " + scopeName(subject) }

// subjectsWritten returns the subjects whose versions or config the plan changes.
func (p *plan) subjectsWritten() []string {
	subjects := slices.Clone(p.configs)
	for _, v := range slices.Concat(p.register, p.delete) {
		subjects = append(subjects, v.Subject)
	}
	slices.Sort(subjects)
	return slices.Compact(subjects)
}
