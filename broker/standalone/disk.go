package standalone

import (
	"cmp"

	"github.com/pawlbroker/pawl/internal/descriptors"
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
)

// openFileCache wraps disk in the limit pawl.disk.max.bytes and then in the file descriptor cache, and returns
// the cache and the file system below it. The monitoring history uses the latter, because a failure to close
// a file on eviction from the cache stops the broker.
//
// It also changes c: it scales the sizes of the metadata log and the journal to that of the disk.
func (c *Config) openFileCache(disk vfs.FS) (*vfs.Cache, vfs.FS, error) {
	if budget := c.Node.Broker.Int("pawl.disk.max.bytes"); budget >= 0 {
		var err error
		if disk, err = vfs.WithBudget(disk, budget); err != nil {
			return nil, nil, err
		}
	}
	if space, err := vfs.SpaceOf(disk); err == nil {
		c.scaleToDisk(space.Total)
	}
	return vfs.NewCache(disk, c.maxOpenFilesPerDir(descriptors.Limit())), disk, nil
}

// scaleToDisk limits the sizes of the metadata log and the journal to their shares of a disk.
func (c *Config) scaleToDisk(totalBytes int64) {
	share := totalBytes / overheadDivisor
	c.Node.Quorum.MaxLogBytes = min(cmp.Or(c.Node.Quorum.MaxLogBytes, share), share)

	// Journal files take their space even when the logs are empty, so a small disk gets small ones.
	maxFileBytes := max(totalBytes/journalFileDivisor, minJournalFileBytes)
	c.Storage.JournalFileBytes = min(c.Storage.JournalFileBytes, maxFileBytes)
	filesInShare := share / max(c.Storage.JournalFileBytes, 1)
	c.Storage.ExtraJournals = cmp.Or(c.Storage.ExtraJournals, min(filesInShare, maxExtraJournals))
	c.Storage.MaxHeldJournalBytes = cmp.Or(c.Storage.MaxHeldJournalBytes, min(totalBytes/4, storage.DefaultMaxHeldJournalBytes))
}
