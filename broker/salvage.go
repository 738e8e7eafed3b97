package broker

import (
	"fmt"
	"log/slog"
	"path"
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// adviseSalvage adds the next step to an error that keeps the store from opening.
func (n *Node) adviseSalvage(res job.Result) error {
	if j, ok := res.Job.(job.Recover); ok && !j.Salvage && storage.Salvageable(res.Err) {
		return fmt.Errorf("%w; to rebuild a corrupt directory from its intact records, run: pawl recover logs --data-dir %s", res.Err, n.cfg.DataDir)
	}
	return res.Err
}

// logSalvage logs an error if recovery had to salvage the logs.
func (n *Node) logSalvage(rec *storage.Recovered) {
	if d := rec.SalvageCause; d != nil {
		n.log(slog.LevelError, "rebuilt the logs because the checkpoint or journal is corrupt; check the disk",
			slog.String("file", d.File), slog.Int64("position", d.Pos), slog.String("err", d.What),
			slog.String("replaced_files", path.Join(n.cfg.DataDir, rec.SalvageDir)))
	}
}

// markMissingLogs handles a salvage after which whole logs may be gone. A partition without a
// log is either empty or lost, so it goes offline if no other replica has the committed
// records. The store keeps the storage.MissingLogs marker while there is such a partition.
func (n *Node) markMissingLogs() {
	missing := n.recovered[storage.MissingLogs()]
	if missing == nil {
		return
	}
	delete(n.recovered, missing.ID)
	needed := false
	for p := range n.cluster.image().PartitionsOf(n.cfg.ID) {
		id := storage.LogID{Topic: p.Topic, Partition: p.Index}
		if n.recovered[id] == nil && hasOnlyCopy(p, n.cfg.ID) {
			assert.Reached("broker: only copy of a partition may be lost")
			n.recovered[id], needed = &storage.RecoveredLog{ID: id, Damage: missing.Damage}, true
		}
	}
	if !needed {
		n.out.Jobs = append(n.out.Jobs, job.Delete{Log: missing.ID})
	}
}

// hasOnlyCopy reports whether node is the only replica that is known to have all committed records.
func hasOnlyCopy(p *metadata.Partition, node metadata.NodeID) bool {
	complete := slices.Concat(p.ISR, p.ELR)
	return len(p.Replicas) == 1 || len(complete) == 1 && complete[0] == node
}
