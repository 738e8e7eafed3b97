package avro

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

// mismatch says why a value does not match its type, and where.
type mismatch struct {
	reason string
	// path holds the steps from the value up to the root, which are added as the calls return.
	path []string
}

func mismatchf(format string, args ...any) *mismatch {
	return &mismatch{reason: fmt.Sprintf(format, args...)}
}

func (m *mismatch) inField(name string) *mismatch {
	m.path = append(m.path, name, ".")
	return m
}

func (m *mismatch) inItem(index int) *mismatch {
	m.path = append(m.path, fmt.Sprintf("[%d]", index))
	return m
}

func (m *mismatch) inEntry(key string) *mismatch {
	m.path = append(m.path, fmt.Sprintf("[%.40q]", key))
	return m
}

// toError completes the path with the root's name.
func (m *mismatch) toError(root *node) error {
	path := append(m.path, root.name.simple)
	slices.Reverse(path)
	return fmt.Errorf("%w: %s: %s", schema.ErrMismatch, shorten(strings.Join(path, "")), m.reason)
}
