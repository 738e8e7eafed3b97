package census

import (
	"cmp"
	"slices"
	"strings"

	"github.com/google/btree"

	"github.com/pawlbroker/pawl/storage/record"
)

// best keeps the values that were active last, up to a limit. Of those with the same time it keeps the lowest names.
type best[T any] struct {
	limit, added int
	tree         *btree.BTreeG[candidate[T]] // the best first
}

type candidate[T any] struct {
	activeAt record.Timestamp
	name     string
	order    int
	value    T
}

func (c candidate[T]) isBetter(other candidate[T]) bool {
	if c.activeAt != other.activeAt {
		return c.activeAt > other.activeAt
	}
	return cmp.Or(strings.Compare(c.name, other.name), c.order-other.order) < 0
}

func newBest[T any](limit int) *best[T] {
	const degree = 8
	return &best[T]{limit: limit, tree: btree.NewG(degree, candidate[T].isBetter)}
}

func (b *best[T]) add(value T, name string, activeAt record.Timestamp) {
	b.added++
	c := candidate[T]{activeAt, name, b.added, value}
	if b.tree.Len() == b.limit {
		if worst, ok := b.tree.Max(); !ok || !c.isBetter(worst) {
			return
		}
		b.tree.DeleteMax()
	}
	b.tree.ReplaceOrInsert(c)
}

func (b *best[T]) values() []T {
	values := make([]T, 0, b.tree.Len())
	b.tree.Ascend(func(c candidate[T]) bool {
		values = append(values, c.value)
		return true
	})
	return values
}

// idSample keeps evenly spaced ids of a sequence of any length.
type idSample struct {
	ids      []string
	seen     int
	halvings int // ids has one in 1<<halvings
}

func (s *idSample) add(id string) {
	const maxIDs = 256
	if s.seen%(1<<s.halvings) == 0 {
		s.ids = append(s.ids, id)
	}
	s.seen++
	if len(s.ids) == maxIDs {
		for i := range maxIDs / 2 {
			s.ids[i] = s.ids[2*i]
		}
		s.ids, s.halvings = s.ids[:maxIDs/2], s.halvings+1
	}
}

// commonPrefix returns the longest prefix of more than a third of the ids, and one of those. The prefix ends with no
// digit, since counters and times share their first digits.
func (s *idSample) commonPrefix() (prefix, example string) {
	ids := slices.Sorted(slices.Values(s.ids))
	span := (len(ids) + 2) / 3
	for i, first := range ids[:len(ids)-span] {
		last, n := ids[i+span], 0
		for n < min(len(first), len(last)) && first[n] == last[n] {
			n++
		}
		if common := strings.TrimRight(first[:n], "0123456789"); len(common) > len(prefix) || example == "" {
			prefix, example = common, first
		}
	}
	return prefix, example
}
