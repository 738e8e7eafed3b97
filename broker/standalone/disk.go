package standalone

import (
	"cmp"

	"github.com/pawlbroker/pawl/storage/vfs"
)

const (
	minJournalFileBytes = 256 << 10
	// maxExtraJournals covers the longest checkpoint interval with the default sizes.
	maxExtraJournals = 8
)

// openFiles puts pawl.disk.max.bytes and the descriptor cache on top of disk,
// and scales the metadata log and the journal to the size of the disk. It also
// returns the file system below the cache, which the history uses: a failed
// eviction of one of its files would otherwise stop the broker.
func (c *Config) openFiles(disk vfs.FS) (*vfs.Cache, vfs.FS, error) {
	if budget := c.Node.Broker.Int("pawl.disk.max.bytes"); budget >= 0 {
		var err error
		if disk, err = vfs.WithBudget(disk, budget); err != nil {
			return nil, nil, err
		}
	}
	if space, err := vfs.SpaceOf(disk); err == nil {
		share := space.Total / 64
		c.Node.Quorum.MaxLogBytes = min(cmp.Or(c.Node.Quorum.MaxLogBytes, share), share)
		// The current journal file and the spares stay, however little data is left.
		c.Storage.JournalFileBytes = min(c.Storage.JournalFileBytes, max(space.Total/32, minJournalFileBytes))
		c.Storage.ExtraJournals = cmp.Or(c.Storage.ExtraJournals, min(share/max(c.Storage.JournalFileBytes, 1), maxExtraJournals))
	}
	return vfs.NewCache(disk, c.maxOpenFilesPerDir(descriptorLimit())), disk, nil
}
