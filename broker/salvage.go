package broker

import (
	"errors"
	"log/slog"
	"path"
	"strings"

	"github.com/pawlbroker/pawl/broker/partition/logdir"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/journaldir"
)

// adviseSalvage returns the error of a job. If a data directory failed to recover and could be salvaged,
// that is, rebuilt from its intact records, it adds the command that does so.
func adviseSalvage(res job.Result, dir string) error {
	if j, ok := res.Job.(job.Recover); ok && !j.Salvage && storage.Salvageable(res.Err) {
		return advice.Errorf("%w; to rebuild a corrupt directory from its intact records, run: `pawl recover logs --data-dir %s`", res.Err, dir)
	}
	if errors.Is(res.Err, journaldir.ErrUnmounted) {
		return advice.Errorf("%w; if it is lost, run: `pawl recover logs --data-dir %s`", res.Err, dir)
	}
	return res.Err
}

// pathsToSalvage returns the --data-dir for a directory that has failed to recover. A journal volume, also a former one,
// serves all directories, and only the first tells which partitions have other replicas.
func (n *Node) pathsToSalvage(failed *logdir.Dir, err error) string {
	if failed.JournalPath == "" && !errors.Is(err, journaldir.ErrUnmounted) {
		return failed.Path
	}
	var paths []string
	for _, d := range n.dirs.All {
		paths = append(paths, d.Path)
	}
	return strings.Join(paths, ",")
}

// logSalvage logs an error if recovery had to salvage the logs, and what has become of a journal that was missing.
func (n *Node) logSalvage(rec *storage.Recovered, dir string) {
	if d := rec.SalvageCause; d != nil {
		n.shared.Log(slog.LevelError, "rebuilt the logs because the checkpoint or journal is corrupt or missing; check the disks and their mounts",
			slog.String("file", d.File), slog.Int64("position", d.Pos), slog.String("err", d.What),
			slog.String("replaced_files", path.Join(dir, rec.SalvageDir)),
			slog.String("effect", "producers may be forgotten if all their records were deleted, so their retries may be appended again"))
	}
	switch {
	case rec.SalvageDir == journaldir.AwaitedDir:
		n.shared.Log(slog.LevelWarn, "the journal volume lacks this node's intact journal, so a new one is in the data directory", slog.String("log_dir", dir),
			slog.String("advice", "mount the right volume, check it for read errors, and restart the node; if that is lost, restart the node once its replicas are in sync"))
	case rec.SalvageDir != "" && rec.SalvageCause == nil:
		n.shared.Log(slog.LevelInfo, "restored the logs from the journal that has returned", slog.String("log_dir", dir))
	}
}
