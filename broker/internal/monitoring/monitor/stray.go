package monitor

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/health"
	"github.com/pawlbroker/pawl/storage"
)

// strayLogs reports the logs that the node keeps although the metadata does not assign them to it, as one problem.
func strayLogs(v *view) []health.Problem {
	if len(v.StrayLogs) == 0 {
		return nil
	}
	first := storage.LogID{Topic: v.StrayLogs[0].Topic, Partition: v.StrayLogs[0].Index}
	text := fmt.Sprintf("the node keeps a log of %s, which is not served", logName(v, first))
	if len(v.StrayLogs) > 1 {
		text += fmt.Sprintf(" (and %d more)", len(v.StrayLogs)-1)
	}
	return []health.Problem{localProblem(v, health.StrayLog, text,
		"the metadata does not assign it to the node, but may be older than its records, as after pawl recover quorum, or a leader was elected without a comparison with it",
		fmt.Sprintf("stop node %d and save the records with pawl dump --records, since a move of the partition to it may truncate them; to free the space, "+
			"start it with an empty data directory once all its partitions are in sync on other nodes", v.Node))}
}

// logName names a log by its topic's name or, if that is unknown, as its files do.
func logName(v *view, id storage.LogID) string {
	if t, ok := v.Image.TopicByID(id.Topic); ok {
		return fmt.Sprintf("%s-%d", t.Name, id.Partition)
	}
	return id.String()
}
