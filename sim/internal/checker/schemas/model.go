package schemas

// This file is the sequential specification of the schema registry, against which Porcupine checks that the clients'
// operations are linearizable. It shares no code with the registry.
//
// A version is live unless it is soft-deleted. A simulated schema has at most one reference: if its BaseVersion is not
// 0, it references that version of the subject BaseSubject.

import (
	"cmp"
	"maps"
	"slices"
)

// model is a state of the registry. Its methods return the next state, and change nothing that two states share.
type model struct {
	schemas  []Schema          // by id, from 1; an id that no version has is never used again
	versions []Version         // ordered by subject and number
	levels   map[string]string // compatibility levels by subject; "" is global
}

func (m model) equal(other model) bool {
	return slices.Equal(m.schemas, other.schemas) && slices.Equal(m.versions, other.versions) && maps.Equal(m.levels, other.levels)
}

// hash tells apart most states that the same calls reach in different orders. Without it Porcupine compares each of
// them with all the others.
func (m model) hash() (sum uint64) {
	const prime = 1099511628211
	for _, s := range m.schemas {
		sum = sum*prime + uint64(s.Variant)<<16 + uint64(s.BaseVersion)<<8 + uint64(len(s.Type))
	}
	for _, v := range m.versions {
		sum = sum*prime + uint64(v.ID)<<16 + uint64(v.Number)
	}
	return sum
}

func (m model) apply(op Operation) (model, Result) {
	switch op.Kind {
	case Register:
		return m.register(op.Subject, op.Schema)
	case DeleteVersion:
		return m.deleteVersion(op)
	case DeleteSubject:
		return m.deleteSubject(op)
	case SetLevel:
		levels := map[string]string{}
		maps.Copy(levels, m.levels)
		levels[op.Subject] = op.Level
		m.levels = levels
		return m, Result{}
	case ReadID:
		if !slices.ContainsFunc(m.versions, func(v Version) bool { return v.ID == op.ID }) {
			return m, Result{Code: schemaNotFound}
		}
		return m, m.describe(Version{ID: op.ID})
	case ReadVersion:
		v, code := find(live(m.versionsOf(op.Subject)), op.Version)
		if code != 0 {
			return m, Result{Code: code}
		}
		return m, m.describe(v)
	}
	// The remaining kind is ReadSubject.
	return m, Result{Versions: m.versionsOf(op.Subject), Level: m.level(op.Subject)}
}

// register adds s as the subject's next version, or returns the live version that already has it. Versions with the
// same schema share its id, even across subjects.
func (m model) register(subject string, s Schema) (model, Result) {
	if s.BaseVersion != 0 {
		if _, code := find(live(m.versionsOf(BaseSubject)), s.BaseVersion); code != 0 {
			return m, Result{Code: invalidSchema}
		}
	}
	added := Version{Subject: subject, Number: 1}
	var predecessors []Schema
	for _, v := range m.versionsOf(subject) {
		added.Number = v.Number + 1
		if v.Deleted {
			continue
		}
		if m.schemaOf(v) == s {
			return m, m.describe(v)
		}
		predecessors = append(predecessors, m.schemaOf(v))
	}
	if !compatible(m.level(subject), s, predecessors) {
		return m, Result{Code: incompatible}
	}
	if i := slices.IndexFunc(m.versions, func(v Version) bool { return m.schemaOf(v) == s }); i >= 0 {
		added.ID = m.versions[i].ID
	} else {
		m.schemas = append(slices.Clone(m.schemas), s)
		added.ID = int32(len(m.schemas))
	}
	at, _ := slices.BinarySearchFunc(m.versions, added, func(a, b Version) int {
		return cmp.Or(cmp.Compare(a.Subject, b.Subject), cmp.Compare(a.Number, b.Number))
	})
	m.versions = slices.Insert(slices.Clone(m.versions), at, added)
	return m, m.describe(added)
}

func (m model) deleteVersion(op Operation) (model, Result) {
	v, code := find(m.versionsOf(op.Subject), op.Version)
	switch {
	case code != 0:
		return m, Result{Code: code}
	case op.Permanent && !v.Deleted:
		return m, Result{Code: versionNotSoftDeleted}
	case !op.Permanent && v.Deleted:
		return m, Result{Code: versionSoftDeleted}
	}
	return m.delete([]Version{v}, op.Permanent)
}

func (m model) deleteSubject(op Operation) (model, Result) {
	all := m.versionsOf(op.Subject)
	remaining := live(all)
	switch {
	case len(all) == 0:
		return m, Result{Code: subjectNotFound}
	case !op.Permanent && len(remaining) == 0:
		return m, Result{Code: subjectSoftDeleted}
	case !op.Permanent:
		return m.delete(remaining, false)
	case len(remaining) > 0:
		return m, Result{Code: subjectNotSoftDeleted}
	}
	next, result := m.delete(all, true)
	if result.Code == 0 {
		next.levels = maps.Clone(m.levels)
		delete(next.levels, op.Subject)
	}
	return next, result
}

// delete deletes versions unless another references one. A soft-deleted referrer blocks only a permanent deletion.
func (m model) delete(targets []Version, permanent bool) (model, Result) {
	var kept []Version
	for _, v := range m.versions {
		if slices.Contains(targets, v) {
			if !permanent {
				v.Deleted = true
				kept = append(kept, v)
			}
			continue
		}
		isReferenced := func(t Version) bool { return t.Subject == BaseSubject && t.Number == m.schemaOf(v).BaseVersion }
		if (permanent || !v.Deleted) && slices.ContainsFunc(targets, isReferenced) {
			return m, Result{Code: referenced}
		}
		kept = append(kept, v)
	}
	m.versions = kept
	return m, Result{}
}

func (m model) schemaOf(v Version) Schema { return m.schemas[v.ID-1] }

func (m model) describe(v Version) Result {
	return Result{ID: v.ID, Version: v.Number, Content: m.schemaOf(v).content()}
}

func (m model) level(subject string) string {
	return cmp.Or(m.levels[subject], m.levels[""], "BACKWARD")
}

func (m model) versionsOf(subject string) []Version {
	return slices.DeleteFunc(slices.Clone(m.versions), func(v Version) bool { return v.Subject != subject })
}

func live(versions []Version) []Version {
	return slices.DeleteFunc(slices.Clone(versions), func(v Version) bool { return v.Deleted })
}

// find returns one of a subject's versions by its number, or the reason why there is none.
func find(versions []Version, number int32) (Version, Code) {
	if len(versions) == 0 {
		return Version{}, subjectNotFound
	}
	if number == Latest {
		return versions[len(versions)-1], 0
	}
	if i := slices.IndexFunc(versions, func(v Version) bool { return v.Number == number }); i >= 0 {
		return versions[i], 0
	}
	return Version{}, versionNotFound
}
