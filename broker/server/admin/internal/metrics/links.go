package metrics

import (
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// writeLinks writes the states of the cluster links, and their progress in the partitions that this node leads.
func writeLinks(w *writer, links []link.Status) {
	var statuses rows[link.Status]
	var summaries rows[link.Summary]
	for _, l := range links {
		statuses.add(label("link", l.Name), l)
		summaries.add(label("link", l.Name), link.Summarize(l.Topics...))
	}
	statuses.write(w.gauge("pawl_link_active", "1 unless the link is paused or stopped."),
		func(s link.Status) int64 { return boolToInt(s.State == metadata.LinkActive) })
	statuses.write(w.counter("pawl_link_copied_bytes_total", "Bytes that this node has copied."),
		func(s link.Status) int64 { return s.CopiedBytes })
	summaries.write(w.gauge("pawl_link_lag_offsets", "Offsets that remain to be copied, in the partitions whose lag is known."),
		func(s link.Summary) int64 { return s.KnownLag })
	summaries.write(w.gauge("pawl_link_unknown_lag_partitions", "Partitions whose lag is not known."),
		func(s link.Summary) int64 { return s.UnknownLags })
	summaries.write(w.gauge("pawl_link_lost_offsets", "Offsets that the source deleted before they were copied."),
		func(s link.Summary) int64 { return s.LostOffsets })
	w.gauge("pawl_link_lag_seconds", "Time since the slowest partition was last caught up.")
	for _, s := range summaries {
		w.writeFloat(s.labels, float64(s.item.BehindMillis)/1000)
	}
	w.gauge("pawl_link_topics", "The link's topics in the whole cluster.")
	for _, l := range links {
		counts := map[metadata.MirrorState]int64{}
		for _, t := range l.Topics {
			counts[t.State]++
		}
		for _, state := range []metadata.MirrorState{metadata.MirrorActive, metadata.MirrorFailed, metadata.MirrorPromoted, metadata.MirrorFailedOver} {
			w.writeInt(label("link", l.Name).and(label("state", string(state))), counts[state])
		}
	}
}
