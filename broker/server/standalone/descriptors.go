package standalone

// How the process's file descriptor limit is divided between log files, clients and everything else.

const (
	// minReservedDescriptors is left for listeners, peers, the admin server and the runtime.
	minReservedDescriptors = 48
	// Under a high limit that reserve grows to 1/32 of the limit, up to maxReservedDescriptors, because each
	// peer takes up to ten descriptors.
	maxReservedDescriptors = 2048
	// minCachedFiles keeps the I/O goroutines from waiting for each other.
	minCachedFiles = 8
	// maxCachedFiles bounds kernel memory when the limit is very high.
	maxCachedFiles = 1 << 16
)

// maxOpenFiles returns how many log files a process with limit descriptors may keep open, which is the size
// of its descriptor cache. The cache gets what remains after client connections, which take up to half of the
// limit, and the reserve for other uses.
func (c *Config) maxOpenFiles(limit int) int {
	if c.MaxOpenFiles > 0 {
		return c.MaxOpenFiles
	}
	clients := min(c.TCP.MaxConnections, limit/2)
	reserved := min(max(limit/32, minReservedDescriptors), maxReservedDescriptors)
	return min(max(limit-clients-reserved, minCachedFiles), maxCachedFiles)
}

// maxOpenFilesPerDir divides maxOpenFiles among the data directories. The lock of each further
// directory takes one descriptor too.
func (c *Config) maxOpenFilesPerDir(limit int) int {
	total := c.maxOpenFiles(limit)
	moreDirs := len(c.MoreDirs)
	perDir := (total - moreDirs) / (1 + moreDirs)
	return max(perDir, min(total, minCachedFiles))
}

// maxClients is how far max.connections can be raised while the descriptor cache keeps its size.
func (c *Config) maxClients(limit int) int {
	return max(c.TCP.MaxConnections, min(limit/2, limit-c.maxOpenFiles(limit)-minReservedDescriptors))
}
