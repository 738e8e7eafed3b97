package journaldir

import "testing"

func FuzzMarker(f *testing.F) {
	f.Add(marker{volume: "/a b\n\xff", name: "x.journal", home: "/data"}.encode())
	f.Add(marker{volume: "/a", name: "../x.journal"}.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMarker(b)
		if err != nil {
			return
		}
		if !isJournalName(m.name) {
			t.Errorf("the name %q leaves the volume", m.name)
		}
		if again, err := decodeMarker(m.encode()); err != nil || *again != *m {
			t.Errorf("%+v decodes as %+v, %v", m, again, err)
		}
	})
}

func FuzzParseName(f *testing.F) {
	f.Add("node1.cluster.dir.00.journal")
	f.Add("lost+found")
	f.Fuzz(func(t *testing.T, name string) {
		if owner, ok := ParseName(name); ok {
			m := Mount{cfg: Config{Owner: owner, Random: func() uint64 { return 1 }}}
			if again, _ := ParseName(m.newName()); again != owner {
				t.Errorf("%q is owned by %+v, want %+v", m.newName(), again, owner)
			}
		}
	})
}
