package schemas

// This file translates between the model's schema ids and the registry's. The registry may choose any id above the
// earlier ones, so the model learns each from the first result that has it.

import "slices"

// applyCall is apply in terms of the registry's ids.
func (m model) applyCall(c *Call) (model, Result) {
	op := c.op
	if op.Kind == ReadID {
		op.ID = m.modelID(op.ID, c.result)
	}
	m, result := m.apply(op)
	if c.end == never {
		return m, result
	}
	if result.ID != 0 {
		result.ID = m.learn(result.ID, c.result.ID)
	}
	for i := range min(len(result.Versions), len(c.result.Versions)) {
		result.Versions[i].ID = m.learn(result.Versions[i].ID, c.result.Versions[i].ID)
	}
	return m, result
}

// modelID returns the model's id for one that a client has read, or 0. A successful read may be the first to show the id
// of a registration whose outcome is unknown.
func (m model) modelID(actual int32, read Result) int32 {
	if i := slices.Index(m.actual, actual); i >= 0 {
		return int32(i + 1)
	}
	for _, v := range m.versions {
		if m.actual[v.ID-1] == 0 && read.ID == actual && m.schemaOf(v).content() == read.Content {
			return v.ID
		}
	}
	return 0
}

// learn returns the registry's id for one of the model's. If that is not known, it becomes seen, provided that the ids
// then ascend. Otherwise the result is -1, which no call has.
func (m *model) learn(id, seen int32) int32 {
	if known := m.actual[id-1]; known != 0 {
		return known
	}
	if seen <= 0 || slices.ContainsFunc(m.actual[:id], func(earlier int32) bool { return earlier >= seen }) ||
		slices.ContainsFunc(m.actual[id:], func(later int32) bool { return later != 0 && later <= seen }) {
		return -1
	}
	m.actual = slices.Clone(m.actual)
	m.actual[id-1] = seen
	return seen
}
