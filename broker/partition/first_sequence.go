package partition

import "slices"

// recentNames is a ring of the most recently deleted topic names.
type recentNames struct {
	names [1000]string
	next  int
}

func (f *recentNames) has(name string) bool { return slices.Contains(f.names[:], name) }

// Deleted records that a topic was deleted. Producers know topics by name, so they
// continue their sequences in a new topic of that name.
func (t *Table) Deleted(name string) {
	if f := &t.produces.deletedTopics; !f.has(name) {
		f.names[f.next] = name
		f.next = (f.next + 1) % len(f.names)
	}
}
