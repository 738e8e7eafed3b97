package kill9

import (
	"flag"
	"testing"
)

var journalVolume = flag.Bool("journal-volume", false, "give each node a pawl.journal.dir, which the damage test damages too")

// newJournalDir returns the pawl.journal.dir of a new node, or "".
func newJournalDir(t *testing.T) string {
	if *journalVolume {
		return t.TempDir()
	}
	return ""
}
