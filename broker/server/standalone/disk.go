package standalone

import (
	"cmp"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	minJournalFileBytes = 256 << 10
	// maxExtraJournals bounds the spare journal files that are kept for reuse. With the default sizes, that many
	// hold all that is written between two checkpoints.
	maxExtraJournals = 8

	// The metadata log between two snapshots may take 1/overheadDivisor of the disk, and so may the spare journal
	// files together. One journal file may take 1/journalFileDivisor.
	overheadDivisor    = 64
	journalFileDivisor = 32
	// On a journal volume the spare files may take 1/volumeSparesDivisor.
	volumeSparesDivisor = 4
)

// fitToDisks returns disk within the limit pawl.disk.max.bytes. It also changes c: it scales the sizes of the metadata log
// and the journal to those of their disks. journalVolume is nil if the journal is on disk.
func (c *Config) fitToDisks(disk, journalVolume vfs.FS) (_ vfs.FS, err error) {
	if budget := c.Node.Broker.Int("pawl.disk.max.bytes"); budget >= 0 {
		if disk, err = vfs.WithBudget(disk, budget); err != nil {
			return nil, err
		}
	}
	if space, err := vfs.SpaceOf(disk); err == nil {
		share := space.Total / overheadDivisor
		c.Node.Quorum.MaxLogBytes = min(cmp.Or(c.Node.Quorum.MaxLogBytes, share), share)
		// Journal files take their space even when the logs are empty, so a small disk gets small ones. The metadata log has such files too.
		c.limitJournalFiles(space.Total)
		if journalVolume == nil {
			c.limitJournal(space.Total, share)
		}
	}
	if space, err := vfs.SpaceOf(journalVolume); err == nil {
		totalBytes := space.Total / int64(1+len(c.MoreDirs))
		c.limitJournalFiles(totalBytes)
		c.limitJournal(totalBytes, totalBytes/volumeSparesDivisor)
	}
	return disk, nil
}

func (c *Config) limitJournalFiles(totalBytes int64) {
	c.Storage.JournalFileBytes = min(c.Storage.JournalFileBytes, max(totalBytes/journalFileDivisor, minJournalFileBytes))
}

// limitJournal limits the files that a journal keeps on a disk of totalBytes.
func (c *Config) limitJournal(totalBytes, spareBytes int64) {
	spareFiles := spareBytes / max(c.Storage.JournalFileBytes, 1)
	c.Storage.ExtraJournals = cmp.Or(c.Storage.ExtraJournals, min(spareFiles, maxExtraJournals))
	c.Storage.MaxHeldJournalBytes = cmp.Or(c.Storage.MaxHeldJournalBytes, min(totalBytes/4, storage.DefaultMaxHeldJournalBytes))
}
