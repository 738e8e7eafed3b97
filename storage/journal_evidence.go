package storage

// The other files of a directory may prove that its journal is missing or too short.

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// journalStart returns where replay begins, and what is known of the journal beforehand.
func journalStart(fsys vfs.FS, c decodedCheckpoint, mark cleanMark, clean bool) (journal.From, error) {
	from := journal.From{Seq: c.seq, Durable: max(mark.journal, c.last), Exact: clean && mark.journal >= c.last}
	if from.Durable > 0 {
		return from, nil
	}
	// The first start syncs the journal before it creates any file in these directories.
	for _, dir := range []string{quorumDir, logsDir} {
		names, err := fsys.List(dir)
		if err != nil {
			return from, fmt.Errorf("list %s: %w", dir, err)
		}
		from.Begun = from.Begun || len(names) > 0
	}
	return from, nil
}

// checkGenerations detects a journal that has lost its end, which is at pos in the file seq. Each
// truncation increments the log's generation, and is synced to the journal before any segment of the new
// generation is created. A segment file with a higher generation than the replayed log therefore proves
// that journal groups are missing.
func (r *replay) checkGenerations(seq journal.Seq, pos int64) error {
	names, err := r.s.fs.List(logsDir)
	if err != nil {
		return fmt.Errorf("list %s: %w", logsDir, err)
	}
	for _, name := range names {
		id, _, generation, _, ok := parseSegmentName(name)
		if l := r.logs[id]; ok && l != nil && l.view.generation < generation && generation < compactedGeneration {
			return &DamageError{File: journalName(seq), Pos: pos, What: fmt.Sprintf("synced groups are missing, as %s/%s proves", logsDir, name)}
		}
	}
	return nil
}

func journalName(seq journal.Seq) string { return fmt.Sprintf("%s/%020d.journal", journalDir, seq) }
