package serve

import "log/slog"

// minBrokerDescriptors is what package standalone needs besides client connections:
// its smallest descriptor cache, and its allowance for listeners and peers.
const minBrokerDescriptors = 56

// limitClients caps max.connections at half of the open file limit, and lower if
// the broker would be left with too few. The descriptor cache takes what remains.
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
