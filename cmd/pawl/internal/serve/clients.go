package serve

import "log/slog"

// minBrokerDescriptors is the number of file descriptors that the broker needs besides client
// connections: those of its smallest cache of open log files, and some for listeners and peers.
const minBrokerDescriptors = 56

// limitClients returns max.connections, capped at half of the open file limit, or lower if that would
// leave the broker fewer than minBrokerDescriptors. The cache of open log files gets the rest.
func limitClients(configured int, fileLimit uint64, log *slog.Logger) int {
	spare := fileLimit - min(fileLimit, minBrokerDescriptors)
	allowed := max(min(fileLimit/2, spare), 1)
	if allowed >= uint64(configured) {
		return configured
	}
	log.Warn("lowering max.connections to fit the open file limit; raise ulimit -n to allow more",
		slog.Uint64("clients", allowed), slog.Int("max_connections", configured), slog.Uint64("files", fileLimit))
	return int(allowed)
}
