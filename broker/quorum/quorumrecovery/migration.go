package quorumrecovery

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/quorum"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// CheckMigration returns a metadata.ErrNeedsMigration if a node may start on a data directory only with the operator's
// consent to a migration. It changes nothing, and leaves a missing or corrupt metadata log to the node's recovery.
func CheckMigration(fsys vfs.FS) error {
	saved, err := storage.ReadQuorum(fsys)
	if err != nil {
		return nil
	}
	log, err := quorum.ReadSaved(saved)
	if err != nil || slices.ContainsFunc(log.Data, reachesFloor) { // which saves building the image twice at every start
		return nil
	}
	image, err := replay(log)
	if err != nil {
		return nil
	}
	// A new node may have copied only the beginning of the log, which then says nothing of the cluster's level.
	member := controller.QuorumMember{Incarnation: log.Incarnation()}
	b, ok := image.Broker(metadata.NodeID(log.Node))
	hasJoined := ok && b.Directory == member.Directory()
	if !hasJoined || image.MigratesUnasked(log.SoleVoter()) {
		return nil
	}
	return metadata.MigrationError(image.StoredLevel())
}

func reachesFloor(entry []byte) bool {
	records, _ := metadata.Decode(entry)
	return slices.ContainsFunc(records, func(r metadata.Record) bool {
		raise, ok := r.(*metadata.SetFeatureLevel)
		return ok && raise.Level >= metadata.FloorLevel
	})
}
