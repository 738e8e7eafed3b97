package observer

import (
	"reflect"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/internal/cluster"
)

// Footprint counts the elements of the maps and slices that are reachable from a node, by the
// struct field that holds them. Comparing two counts reveals a leak. It follows unexported
// fields.
func Footprint(node cluster.Node) map[string]int {
	w := heapWalker{counts: map[string]int{}, visited: map[typedPointer]bool{}}
	w.walk("", reflect.ValueOf(node))
	delete(w.counts, "partition.firstSequences.deletedTopics") // bounded: the node clears it at 1,000 names
	return w.counts
}

type heapWalker struct {
	counts  map[string]int
	visited map[typedPointer]bool
}

// skippedTypes belong to the simulator, or grow up to a bound of their own: logs,
// recordings, timers, counters per API, a week of written bytes, cached objects, and the metadata, which remembers
// deletions.
var skippedTypes = []string{
	"cluster.", "simdisk.", "vfs.", "storage.View", "quorum.", "metadata.Image", "clock.Deadlines", "recording.",
	"meter.apiMeter", "predict.writeHistory", "tier.cache",
}

// typedPointer includes the type because a struct shares its address with its first field.
type typedPointer struct {
	address uintptr
	typ     reflect.Type
}

// walk adds the lengths of the maps and slices in v to the counts. field names the struct field through
// which v was reached, with "[]" for each level of elements.
func (w *heapWalker) walk(field string, v reflect.Value) {
	if !v.IsValid() || slices.ContainsFunc(skippedTypes, func(name string) bool { return strings.Contains(v.Type().String(), name) }) {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		w.walk(field, v.Elem())
	case reflect.Pointer:
		p := typedPointer{v.Pointer(), v.Type()}
		if !v.IsNil() && !w.visited[p] {
			w.visited[p] = true
			w.walk(field, v.Elem())
		}
	case reflect.Struct:
		for i := range v.NumField() {
			w.walk(v.Type().String()+"."+v.Type().Field(i).Name, v.Field(i))
		}
	case reflect.Map:
		w.counts[field] += v.Len()
		for i := v.MapRange(); i.Next(); { //pawl:unordered the result is a sum
			w.walk(field+"[]", i.Value())
		}
	case reflect.Slice, reflect.Array:
		nested := isComposite(v.Type().Elem())
		// An array of plain values, such as an id, is not counted.
		if nested || v.Kind() == reflect.Slice {
			w.counts[field] += v.Len()
		}
		if nested {
			for i := range v.Len() {
				w.walk(field+"[]", v.Index(i))
			}
		}
	}
}

// isComposite reports whether a value of a type can lead to other values.
func isComposite(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface, reflect.Pointer, reflect.Struct, reflect.Map, reflect.Slice, reflect.Array:
		return true
	}
	return false
}
