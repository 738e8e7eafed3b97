package link

import "testing"

func FuzzSchemaDiff(f *testing.F) {
	const key = `{"keytype":"SCHEMA","subject":"a","version":1,"magic":1}`
	wantMissing := map[string]int{
		`{"id":1,"schema":"[ \"int\" ]"}`: 0, `{"id":1,"schema":"\"long\""}`: 1, `{"id":2,"schema":"[\"int\"]","deleted":true}`: 1, `{`: 1,
	}
	for value := range wantMissing {
		f.Add(key, value)
	}
	f.Fuzz(func(t *testing.T, k, value string) {
		d := schemaDiff{local: map[int32]string{1: `["int"]`}, missing: map[string]int32{}}
		err := d.replay([]byte(k), []byte(value))
		if want, known := wantMissing[value]; err != nil || known && k == key && len(d.missing) != want {
			t.Errorf("missing %v, want %d: %v", d.missing, want, err)
		}
		if err := d.replay([]byte(k), nil); err != nil || len(d.missing) > 0 {
			t.Errorf("missing %v after a tombstone: %v", d.missing, err)
		}
	})
}
