package schemastore

import (
	"iter"
	"slices"
)

// maxChunkRows bounds the rows that one insertion or removal moves.
const maxChunkRows = 256

// table is an ordered set of rows. Rows that compare equal have the same key.
type table[T any] struct {
	compare func(a, b T) int
	chunks  [][]T // in order, and none is empty
}

// search returns the position of the first row that is not below key. After the last row, that is the end of the last
// chunk.
func (t *table[T]) search(key T) (chunk, i int, found bool) {
	if len(t.chunks) == 0 {
		return 0, 0, false
	}
	chunk, _ = slices.BinarySearchFunc(t.chunks, key, func(rows []T, key T) int { return t.compare(rows[len(rows)-1], key) })
	chunk = min(chunk, len(t.chunks)-1)
	i, found = slices.BinarySearchFunc(t.chunks[chunk], key, t.compare)
	return chunk, i, found
}

func (t *table[T]) get(key T) (row T, ok bool) {
	chunk, i, found := t.search(key)
	if found {
		row = t.chunks[chunk][i]
	}
	return row, found
}

// put inserts a row, or replaces the one with its key.
func (t *table[T]) put(row T) {
	chunk, i, found := t.search(row)
	switch {
	case found:
		t.chunks[chunk][i] = row
	case len(t.chunks) == 0:
		t.chunks = [][]T{{row}}
	default:
		rows := slices.Insert(t.chunks[chunk], i, row)
		t.chunks[chunk] = rows
		if half := len(rows) / 2; len(rows) > maxChunkRows {
			t.chunks = slices.Replace(t.chunks, chunk, chunk+1, slices.Clone(rows[:half]), slices.Clone(rows[half:]))
		}
	}
}

func (t *table[T]) remove(key T) {
	chunk, i, found := t.search(key)
	if !found {
		return
	}
	t.chunks[chunk] = slices.Delete(t.chunks[chunk], i, i+1)
	if len(t.chunks[chunk]) == 0 {
		t.chunks = slices.Delete(t.chunks, chunk, chunk+1)
	}
}

// last returns the greatest row, or the zero value.
func (t *table[T]) last() (row T) {
	if len(t.chunks) > 0 {
		rows := t.chunks[len(t.chunks)-1]
		row = rows[len(rows)-1]
	}
	return row
}

// from yields the rows from key on, as long as within accepts them.
func (t *table[T]) from(key T, within func(T) bool) iter.Seq[T] {
	return func(yield func(T) bool) {
		chunk, i, _ := t.search(key)
		for _, rows := range t.chunks[chunk:] {
			for _, row := range rows[i:] {
				if !within(row) || !yield(row) {
					return
				}
			}
			i = 0
		}
	}
}

func always[T any](T) bool { return true }
