package conformance

import (
	"fmt"
	"slices"
)

// This file compares transcripts. A transcript is a list of entries: one broker's responses to the cases,
// each sent in every version and by several callers, such as users with different permissions.

// Call identifies one request of a run: the name of its case, the caller that sent it, and its API version.
type Call struct {
	Case    string
	Caller  string
	Version int16
}

// Entry is a call and its normalized response.
type Entry struct {
	Call
	Response string
}

// Difference groups the calls of one case that differ in the same way.
type Difference struct {
	Case, Got, Want string
	Callers         []string
	Versions        []int16
}

func (d Difference) String() string {
	return fmt.Sprintf("%s, versions %v, callers %v\n got %s\nwant %s", d.Case, d.Versions, d.Callers, d.Got, d.Want)
}

// Compare returns the entries of got whose response differs from that in want, or that want lacks. Entries
// of one case with the same pair of responses are merged into one Difference.
func Compare(got, want []Entry) (differences []Difference) {
	wanted := map[Call]string{}
	for _, e := range want {
		wanted[e.Call] = e.Response
	}
	for _, e := range got {
		if e.Response == wanted[e.Call] {
			continue
		}
		i := slices.IndexFunc(differences, func(d Difference) bool { return d.Case == e.Case && d.Got == e.Response && d.Want == wanted[e.Call] })
		if i < 0 {
			i = len(differences)
			differences = append(differences, Difference{Case: e.Case, Got: e.Response, Want: wanted[e.Call]})
		}
		d := &differences[i]
		d.Callers = appendUnique(d.Callers, e.Caller)
		d.Versions = appendUnique(d.Versions, e.Version)
	}
	return differences
}

func appendUnique[T comparable](list []T, value T) []T {
	if slices.Contains(list, value) {
		return list
	}
	return append(list, value)
}
