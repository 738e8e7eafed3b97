package sim

import (
	"maps"
	"reflect"
	"slices"
	"strings"
)

// What a node holds.

// rounds is how often the same is done to see whether a node holds more each time. The first
// ones do not count: what is reused has to be there first.
const rounds, warm = 8, 2

// again does the same again and again, and sees that nodes do not hold more each time: a
// topic is written to and read, a group commits, and both are deleted.
func (w *World) again() {
	if w.over() || len(w.machines) == 1 || !w.joined() || w.cfg.FreeMillis > 1000 { // some is held until a checkpoint
		return
	}
	w.count("the same again and again")
	held := make([]map[string]int, len(w.machines))
	grew := make([]map[string]int, len(w.machines)) // how often in a row
	for round := range rounds {
		c := w.customer()
		c.Open()
		c.Write()
		c.Share()
		c.Close()
		w.runUntil(settle, func() bool { return false }) // until all times are over that requests have given
		if w.over() {
			return
		}
		for i, m := range w.machines {
			now, more := weigh(m.node), map[string]int{}
			for at, n := range now { //pawl:unordered each by itself
				if round > warm && n > held[i][at] {
					more[at] = grew[i][at] + 1
				}
			}
			held[i], grew[i] = now, more
		}
	}
	for i, m := range w.machines {
		for _, at := range slices.Sorted(maps.Keys(grew[i])) {
			if grew[i][at] == rounds-warm-1 {
				w.check.Violate("a node does not hold more each time", "%s: %d in %s", m.who, held[i][at], at)
			}
		}
	}
}

// weigh counts what is in the maps and lists that a value leads to, by the fields that they are.
// It looks at what is unexported, too, and stays out of the simulator.
func weigh(v any) map[string]int {
	s := scales{counts: map[string]int{}, seen: map[visit]bool{}}
	s.put("", reflect.ValueOf(v))
	delete(s.counts, "partition.firstSequences.deleted") // cleared at 1,000 names
	return s.counts
}

type scales struct {
	counts map[string]int
	seen   map[visit]bool
}

// outside is what a node refers to and does not hold, that is the simulator, and what is to grow,
// to a bound of its own: logs and recordings, the metadata, which remember what was deleted, and
// timers, which come out when their time has come.
var outside = []string{"sim.", "simdisk.", "vfs.", "storage.View", "quorum.", "metadata.Image", "clock.Deadlines", "recording."}

// visit is a place in memory that was looked at as a type: a struct is where its first field is.
type visit struct {
	at uintptr
	as reflect.Type
}

func (s *scales) put(path string, v reflect.Value) {
	if !v.IsValid() || slices.ContainsFunc(outside, func(of string) bool { return strings.Contains(v.Type().String(), of) }) {
		return
	}
	switch v.Kind() {
	case reflect.Interface:
		s.put(path, v.Elem())
	case reflect.Pointer:
		at := visit{v.Pointer(), v.Type()}
		if v.IsNil() || s.seen[at] {
			return
		}
		s.seen[at] = true
		s.put(path, v.Elem())
	case reflect.Struct:
		for i := range v.NumField() {
			s.put(v.Type().String()+"."+v.Type().Field(i).Name, v.Field(i))
		}
	case reflect.Map:
		s.counts[path] += v.Len()
		for i := v.MapRange(); i.Next(); { //pawl:unordered only sums come of it, whichever way something was reached
			s.put(path+"[]", i.Value())
		}
	case reflect.Slice, reflect.Array:
		if !deep(v.Type().Elem()) {
			if v.Kind() == reflect.Slice {
				s.counts[path] += v.Len()
			}
			return
		}
		s.counts[path] += v.Len()
		for i := range v.Len() {
			s.put(path+"[]", v.Index(i))
		}
	}
}

// deep says whether a value of a type may lead to others.
func deep(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Interface, reflect.Pointer, reflect.Struct, reflect.Map, reflect.Slice, reflect.Array:
		return true
	}
	return false
}
