package monitor

import (
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
)

const journalSpaceAdvice = "enlarge the volume of pawl.journal.dir, or remove other files from it; deleting records frees no space there"

// blameJournalVolume rewrites the disk-full problems of a node whose journal volume is full, which makes every data
// directory count as full.
func blameJournalVolume(v *view, node metadata.NodeID, problems ...health.Problem) []health.Problem {
	r := v.recentReport(node)
	for i := range problems {
		if p := &problems[i]; p.Kind == health.DiskFull && r != nil && r.JournalFull {
			p.Text = fmt.Sprintf("disk full on node %d (%s)", node, r.JournalDir)
			p.Cause = "free space on the journal volume has reached its reserve, so produce requests are rejected where the node is in the ISR"
			*p = advised(*p, advice.New(journalSpaceAdvice+"; writes then resume by themselves"))
		}
	}
	return problems
}

// lowJournalVolume reports a journal volume whose free space is below the percentage in the disk-low rule.
func lowJournalVolume(v *view) []health.Problem {
	j := &v.Journal
	if j.Full || j.FreeBytes*100 >= j.TotalBytes*v.rule(health.DiskLow).Threshold {
		return nil
	}
	path := truncateText(j.Path, maxPathBytes)
	p := localProblem(v, health.DiskLow, fmt.Sprintf("the journal volume %s has %d of %d MiB free", path, j.FreeBytes>>20, j.TotalBytes>>20),
		"the volume is too small for the journals, or has other files", journalSpaceAdvice)
	p.LogDir = path
	return []health.Problem{p}
}

// unusedJournalVolume reports a node that still awaits its former journal, once corruptReplicas no longer does.
func unusedJournalVolume(v *view) []health.Problem {
	for _, d := range v.Dirs {
		if d.AwaitsJournal && v.Journal.Path != "" && v.Replicas.Corrupt == 0 {
			return []health.Problem{localProblem(v, health.SettingInactive, "pawl.journal.dir has no effect yet, so the journal is in the data directory",
				"the journal was missing from its volume at a start", "make sure that the volume is mounted, then shut the node down cleanly and start it")}
		}
	}
	return nil
}
