package dirreport

import (
	"bytes"
	"reflect"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

var example = Report{
	Version:     7,
	Dirs:        []metadata.LogDir{{ID: metadata.DirID{1}, Full: true}, {ID: metadata.DirID{2}, Offline: true}},
	Assignments: []Assignment{{Topic: metadata.TopicID{3}, Index: 4, LeaderEpoch: 5, Dir: metadata.DirID{2}}},
}

func TestRoundTrip(t *testing.T) {
	if got, ok := Decode(example.Encode()); !ok || !reflect.DeepEqual(*got, example) {
		t.Fatalf("decoded %+v, %t", got, ok)
	}
}

func TestMalformedReportsAreRejected(t *testing.T) {
	whole := example.Encode()
	for name, b := range map[string][]byte{
		"empty":                   nil,
		"truncated":               whole[:len(whole)-1],
		"no directory":            (&Report{}).Encode(),
		"first directory offline": (&Report{Dirs: []metadata.LogDir{{Offline: true}}}).Encode(),
		"too many assignments":    (&Report{Dirs: example.Dirs, Assignments: make([]Assignment, MaxAssignments+1)}).Encode(),
	} {
		if r, ok := Decode(b); ok {
			t.Errorf("%s: decoded %+v", name, r)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(example.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if r, ok := Decode(b); ok && !bytes.Equal(r.Encode(), b) {
			t.Fatalf("%x is encoded again as %x", b, r.Encode())
		}
	})
}
