package backup

import (
	"slices"
	"testing"

	"github.com/pawlbroker/pawl/broker/kclient"
)

func TestForeignBackups(t *testing.T) {
	const first, second = "00000001-00000000", "00000002-00000000"
	keys := []string{manifestPrefix + first, manifestPrefix + second}
	for name, test := range map[string]struct {
		history           history
		recorded, corrupt bool
		want              []string
	}{
		"killed before the time was set": {history: history{keys: keys, lastMillis: 1}, recorded: true},
		"corrupt newest manifest":        {history: history{keys: keys}, recorded: true, corrupt: true},
		"rolled back":                    {history: history{keys: keys[:1], lastMillis: 3}, recorded: true, want: []string{second}},
		"earlier release":                {history: history{lastMillis: 2}},
		"earlier release, two prefixes":  {history: history{lastMillis: 3}},
		"earlier release, rolled back":   {history: history{lastMillis: 1}, want: []string{second}},
		"no history":                     {want: []string{first, second}},
	} {
		s := newSeries()
		c := newCreation(&Env{Runtime: kclient.Immediate{}, Store: s, Warn: func(string) {}}, CreateOptions{})
		for i, id := range []string{first, second} {
			if err := c.repository.putManifest(keys[i], &Manifest{ID: id, TimeMillis: int64(1 + i), Recorded: test.recorded}); err != nil {
				t.Fatal(err)
			}
		}
		if test.corrupt {
			s.Set(keys[1], []byte{0})
		}
		c.history = test.history
		c.earlier, _ = c.repository.listManifests(manifestPrefix)
		c.previous, _ = c.newestIntact(c.earlier)
		if got, err := c.findAncestry(); err != nil || !slices.Equal(got.foreign, test.want) {
			t.Errorf("%s: got %v, %v; want %v", name, got.foreign, err, test.want)
		}
	}
}
