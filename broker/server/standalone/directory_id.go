package standalone

import (
	"context"
	"log/slog"
)

// publishDirectoryID writes the node's directory id in the metadata quorum to meta.properties, where
// kafka-metadata-quorum add-controller reads it. It waits until the node is ready, because the quorum
// generates the id and stores it with its own log: a node that has lost that log gets a new id, and cannot
// vote under the old one.
func (b *Broker) publishDirectoryID(ctx context.Context, log *slog.Logger) {
	select {
	case <-b.Ready():
	case <-ctx.Done():
		return
	}
	if err := b.metadataDir.WriteQuorumID(b.node.directoryID); err != nil {
		log.Warn("cannot update directory.id in meta.properties; kafka-metadata-quorum add-controller will not find this node",
			slog.Any("err", err))
	}
}
