package standalone

import (
	"context"
	"log/slog"
)

// publishDirectoryID writes the node's id in the metadata quorum to meta.properties,
// where kafka-metadata-quorum add-controller reads it. The quorum draws that id with its
// own files, so that a node which has lost them cannot vote as before.
func (b *Broker) publishDirectoryID(ctx context.Context, log *slog.Logger) {
	select {
	case <-b.Ready():
	case <-ctx.Done():
		return
	}
	if err := b.dir.WriteQuorumID(b.node.directoryID); err != nil {
		log.Warn("cannot update directory.id in meta.properties; kafka-metadata-quorum add-controller will not find this node", slog.Any("err", err))
	}
}
