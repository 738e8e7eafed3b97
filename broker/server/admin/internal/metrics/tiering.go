package metrics

import (
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
)

// writeTiering writes the metrics of the object store, and the totals of the tiered partitions that this node leads.
func writeTiering(w *writer, t *telemetry.Tiering) {
	w.gauge("pawl_remote_failing_seconds", "How long requests to the object store have been failing, or 0.").
		writeFloat("", t.FailingFor.Seconds())
	w.counter("pawl_remote_requests_total", "Requests to the object store.")
	w.writeInt(label("operation", "delete"), t.Deletes)
	w.writeInt(label("operation", "get"), t.Gets)
	w.writeInt(label("operation", "list"), t.Lists)
	w.writeInt(label("operation", "put"), t.Puts)
	w.counter("pawl_remote_written_bytes_total", "Bytes that were written to the object store.").writeInt("", t.PutBytes)
	w.counter("pawl_remote_read_bytes_total", "Bytes that were read from the object store.").writeInt("", t.GetBytes)

	type tasks = *telemetry.ObjectTasks
	queues := rows[tasks]{{label("queue", "cleanup"), &t.Cleanups}, {label("queue", "download"), &t.Downloads}, {label("queue", "upload"), &t.Uploads}}
	queues.write(w.gauge("pawl_remote_tasks_waiting", "Object store tasks that have not started."),
		func(q tasks) int64 { return int64(q.Waiting) })
	queues.write(w.gauge("pawl_remote_tasks_running", "Object store tasks that are running."),
		func(q tasks) int64 { return int64(q.Running) })
	queues.write(w.counter("pawl_remote_tasks_total", "Object store tasks that have ended."),
		func(q tasks) int64 { return q.Completed + q.Failed })
	queues.write(w.counter("pawl_remote_tasks_failed_total", "Object store tasks that have failed."), func(q tasks) int64 { return q.Failed })
	w.counter("pawl_remote_tasks_seconds_total", "Running time of the object store tasks that have ended.")
	for _, q := range queues {
		w.writeFloat(q.labels, q.item.Time.Seconds())
	}

	w.gauge("pawl_remote_size_bytes", "Size of the led partitions in the object store.").writeInt("", t.SizeBytes)
	w.gauge("pawl_remote_upload_lag_bytes", "Size of the sealed segments of led partitions that are not uploaded.").
		writeInt("", t.UploadLagBytes)
	w.gauge("pawl_remote_cache_bytes", "Memory of cached records, indexes and manifests.").writeInt("", t.CacheBytes)
	w.counter("pawl_remote_cache_hits_total", "Reads of uploaded records that the cache has served.").writeInt("", t.CacheHits)
	w.counter("pawl_remote_cache_loads_total", "Chunks that were loaded into the cache.").writeInt("", t.CacheLoads)
	w.counter("pawl_remote_corrupt_reads_total", "Reads that found an object missing, truncated or changed.").writeInt("", t.CorruptReads)
}

// writeRemoteLogs writes the series of the tiered partitions among led.
func writeRemoteLogs(w *writer, led rows[*telemetry.Partition]) {
	type remote = *telemetry.RemoteLog
	var tiered rows[remote]
	for _, p := range led {
		if p.item.Remote != nil {
			tiered.add(p.labels, p.item.Remote)
		}
	}
	tiered.write(w.gauge("pawl_partition_remote_size_bytes", "Size of a partition in the object store."),
		func(r remote) int64 { return r.SizeBytes })
	tiered.write(w.gauge("pawl_partition_remote_upload_lag_bytes", "Size of a partition's sealed segments that are not uploaded."),
		func(r remote) int64 { return r.UploadLagBytes })
}
