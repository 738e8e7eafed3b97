package sharestate

import (
	"encoding/hex"
	"reflect"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

var (
	exampleKey   = Key{"a:b", metadata.TopicID{15: 9}, 7}
	exampleState = &State{
		SnapshotEpoch: 1, StateEpoch: 2, LeaderEpoch: 3, StartOffset: 4, DeliveryCompleteCount: 5, CreatedAt: 6, WrittenAt: 7,
		Batches: []Batch{{8, 10, Archiving, 2}},
	}
)

// The fields are in the order of Kafka's ShareSnapshotKey.json and ShareSnapshotValue.json.
func TestRecordFormat(t *testing.T) {
	for want, encoded := range map[string][]byte{
		"0000 0003613a62 00000000000000000000000000000009 00000007": exampleKey.encode(),
		"0000 00000001 00000002 00000003 0000000000000004 0000000000000006 0000000000000007" +
			" 02 0000000000000008 0000000000000009 03 0002 00 01 00 04 00000005": exampleState.encode(),
	} {
		if got := hex.EncodeToString(encoded); got != strings.ReplaceAll(want, " ", "") {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(exampleKey.encode(), exampleState.encode())
	f.Add([]byte{0, 1}, (&State{StartOffset: unset, DeliveryCompleteCount: unset}).encode())
	f.Fuzz(func(t *testing.T, key, value []byte) {
		var first, second Store
		if err := first.Replay(key, value); err != nil && len(first.states) > 0 {
			t.Fatalf("stored a record after the error %v", err)
		}
		for k, state := range first.All() {
			if err := second.Replay(k.encode(), state.encode()); err != nil {
				t.Fatal(err)
			}
		}
		if !reflect.DeepEqual(first.states, second.states) {
			t.Fatalf("%v became %v", first, second)
		}
	})
}

func TestParseKey(t *testing.T) {
	id := exampleKey.TopicID.String()
	for _, text := range []string{"a:b:" + id + ":7", "a:b:" + id + ":007"} {
		if got, err := ParseKey(text); err != nil || got != exampleKey {
			t.Errorf("%q: got %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "g", id + ":0", ":" + id + ":0", "g:" + id, "g:" + id + ":-1", "g:" + id + ":2147483648", "g:AAAA:0", "g:" + id + "A:0"} {
		if got, err := ParseKey(text); err == nil {
			t.Errorf("%q: got %v, want an error", text, got)
		}
	}
}

func FuzzParseKey(f *testing.F) {
	f.Add(exampleKey.String())
	f.Fuzz(func(t *testing.T, text string) {
		if k, err := ParseKey(text); err == nil {
			if again, err := ParseKey(k.String()); err != nil || again != k {
				t.Fatalf("%v became %v, %v", k, again, err)
			}
		}
	})
}
