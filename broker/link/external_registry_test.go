package link

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/registry/registrywire"
)

func FuzzSchemaDiff(f *testing.F) {
	const key = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`
	wantMissing := map[string]int{
		`{"id":1,"schema":"[ \"int\" ]"}`: 0, `{"id":1,"schema":"\"long\""}`: 1, `{"id":2,"schema":"[\"int\"]","deleted":true}`: 1, `{`: 1,
		`{"id":1,"schema":"[\"int\"]","schemaType":"JSON"}`:                                   1,
		`{"id":1,"schema":"[\"int\"]","references":[{"name":"M","subject":"m","version":2}]}`: 1,
	}
	for value := range wantMissing {
		f.Add(key, value)
	}
	f.Fuzz(func(t *testing.T, k, value string) {
		d := newSchemaDiff(registrywire.Entries{
			Schemas:  []registrywire.Schema{{ID: 1, Content: registrywire.Content{Format: "AVRO", Text: `["int"]`}}},
			Versions: []registrywire.Version{{Subject: "a", Version: 1, ID: 1}},
		})
		err := d.replay([]byte(k), []byte(value))
		if want, known := wantMissing[value]; err != nil || known && k == key && len(d.missing) != want {
			t.Errorf("missing %v, want %d: %v", d.missing, want, err)
		}
		if err := d.replay([]byte(k), nil); err != nil || len(d.missing) > 0 {
			t.Errorf("missing %v after a tombstone: %v", d.missing, err)
		}
	})
}

func TestSchemaDiffFollowsSoftDeletions(t *testing.T) {
	const version, subject = `{"keytype":"SCHEMA","subject":"a","version":1}`, `{"keytype":"DELETE_SUBJECT","subject":"a"}`
	d := newSchemaDiff(registrywire.Entries{Versions: []registrywire.Version{{Subject: "a", Version: 1, ID: 1, Deleted: true}}})
	for _, step := range []struct {
		key, value string
		onSource   bool
	}{{version, `{"id":1}`, false}, {subject, `{"version":1}`, true}, {version, `{"id":1}`, false}, {version, `{"id":1,"deleted":true}`, true}} {
		if err := d.replay([]byte(step.key), []byte(step.value)); err != nil || d.deleted["a"][1] != (deletion{step.onSource, true}) {
			t.Errorf("after %+v: %v: %v", step, d.deleted, err)
		}
	}
}
