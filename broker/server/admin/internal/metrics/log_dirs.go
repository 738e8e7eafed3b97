package metrics

import "github.com/pawlbroker/pawl/broker/monitor/telemetry"

// writeLogDirs writes the series of each data directory. The size, free and reserve series are omitted
// for a directory whose space is unknown, as when it is offline.
func writeLogDirs(w *writer, dirs []telemetry.Dir) {
	const prefix = "pawl_log_dir_"
	type dir = *telemetry.Dir
	var all, measured rows[dir]
	var unwritable int64
	for i := range dirs {
		d := &dirs[i]
		dirLabel := label("log_dir", d.Path)
		all.add(dirLabel, d)
		if d.TotalBytes > 0 {
			measured.add(dirLabel, d)
		}
		unwritable += boolToInt(d.Failure != "" || d.Stalled)
	}
	measured.write(w.gauge(prefix+"size_bytes", "Size of a data directory's volume, or pawl.disk.max.bytes if that is less."),
		func(d dir) int64 { return d.TotalBytes })
	measured.write(w.gauge(prefix+"free_bytes", "Free space of a data directory, including the reserve."),
		func(d dir) int64 { return d.FreeBytes })
	measured.write(w.gauge(prefix+"reserve_bytes", "Free space below which a data directory is full."),
		func(d dir) int64 { return d.ReserveBytes })
	all.write(w.gauge(prefix+"offline", "1 if a data directory has failed."), func(d dir) int64 { return boolToInt(d.Failure != "") })
	all.write(w.gauge(prefix+"full", "1 if a data directory has reached its reserve."), func(d dir) int64 { return boolToInt(d.Full) })
	all.write(w.gauge(prefix+"stalled", "1 if writes to a data directory have stopped completing."),
		func(d dir) int64 { return boolToInt(d.Stalled) })
	all.write(w.gauge(prefix+"replicas", "Open replicas in a data directory."), func(d dir) int64 { return int64(d.Replicas) })
	all.write(w.gauge(prefix+"future_replicas", "Replicas that are moving to a data directory, or wait to."),
		func(d dir) int64 { return int64(d.FutureReplicas) })
	all.write(w.gauge(prefix+"log_bytes", "Size of the open replicas in a data directory."), func(d dir) int64 { return d.SizeBytes })
	all.write(w.gauge(prefix+"reusable_bytes", "Deleted data that a data directory kept at its last checkpoint, for new segments to overwrite."),
		func(d dir) int64 { return d.ReusableBytes })
	w.gauge("kafka_log_logmanager_offlinelogdirectorycount", "Data directories that are offline, or whose writes have stopped completing.").
		writeInt("", unwritable)
}

// writeJournalDir writes the space of the journal volume, if the node has one.
func writeJournalDir(w *writer, d *telemetry.Dir) {
	if d.TotalBytes > 0 {
		w.gauge("pawl_journal_dir_size_bytes", "Size of the volume of pawl.journal.dir.").writeInt("", d.TotalBytes)
		w.gauge("pawl_journal_dir_free_bytes", "Free space of the volume of pawl.journal.dir, including the reserve.").writeInt("", d.FreeBytes)
	}
}

// replicasInLostDirs counts the local replicas whose directory has failed or is gone. They are
// closed, so Sample.Replicas lacks them.
func replicasInLostDirs(s *telemetry.Sample) (n int64) {
	if s.Image.LogDirs(s.Node) == nil { // the node has never had more than one directory
		return 0
	}
	for p := range s.Image.PartitionsOf(s.Node) {
		n += boolToInt(s.Image.Offline(s.Node, p))
	}
	return n
}
