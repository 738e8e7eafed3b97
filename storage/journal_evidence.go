package storage

// The other files of a directory may prove that its journal is missing or too short.

import (
	"fmt"

	"github.com/pawlbroker/pawl/storage/internal/journal"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// journalStart returns the journal file at which replay begins, and what the other files prove about the
// journal, so that a scan can tell lost groups from groups that were never written. marker is the
// clean-shutdown marker, and is zero unless clean is set.
func journalStart(fsys vfs.FS, c decodedCheckpoint, marker cleanMarker, clean bool) (journal.From, error) {
	synced, err := readSyncedGroup(fsys)
	if err != nil {
		return journal.From{}, err
	}
	// The checkpoint, the marker and syncedGroupName each name a group that was synced. The marker's is also the
	// journal's last (Exact), unless the marker is older than one of the others.
	from := journal.From{Seq: c.firstJournalFile, Durable: max(marker.journal, c.lastGroup, synced)}
	from.Exact = clean && marker.journal == from.Durable
	if from.Durable > 0 {
		return from, nil
	}
	// No group is known to be durable, so the journal may never have been created. But the first start
	// syncs it before it creates any file in these directories, so such a file proves that it was (Begun).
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
// that journal groups are missing. names lists the logs directory.
func (r *replay) checkGenerations(names []string, seq journal.Seq, pos int64) error {
	for _, name := range names {
		id, _, generation, _, ok := parseSegmentName(name)
		l := r.logs[id]
		if !ok || l == nil {
			continue
		}
		if l.state.generation < generation && generation < compactedGeneration {
			return &CorruptionError{File: journalName(seq), Pos: pos, What: fmt.Sprintf("synced groups are missing, as %s/%s proves", logsDir, name)}
		}
	}
	return nil
}

func journalName(seq journal.Seq) string { return fmt.Sprintf("%s/%020d.journal", journalDir, seq) }
