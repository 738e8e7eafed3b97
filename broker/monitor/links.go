package monitor

import (
	"cmp"
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
)

// failedMirrors reports the topics that their cluster links have given up.
func failedMirrors(v *view) (problems []health.Problem) {
	for l := range v.Image.Links() {
		for t := range v.Image.Mirrors(l.ID) {
			if t.Mirror.State == metadata.MirrorFailed && len(problems) < maxReportedPerKind {
				next := advice.New("keep its records with `pawl link failover %s --topic %s`; deleting the topic discards them, "+
					"and copies whatever the source has now", l.Name, t.Name)
				problems = append(problems, advised(health.Problem{
					Kind: health.MirrorFailed, Resource: health.Resource{Topic: t.Name},
					Text:  fmt.Sprintf("link %s no longer copies the topic", l.Name),
					Cause: t.Mirror.Reason,
				}, next))
			}
		}
	}
	return problems
}

// linkProblems reports what the link engine of a node has found.
func linkProblems(v *view, links []health.ClusterLink) (problems []health.Problem) {
	for _, l := range links {
		add := func(kind health.Kind, text, cause string) {
			problems = append(problems, advised(health.Problem{
				Kind: kind, Resource: nodeResource(v.Node), Text: "link " + l.Name + " " + text,
				Cause: truncateText(cause, maxPathBytes),
			}, advice.New("see `pawl link status %s`", l.Name)))
		}
		if l.Error != "" {
			add(health.MirrorErrors, "cannot copy everything", l.Error)
		}
		if l.BehindSeconds > v.rule(health.MirrorLag).Threshold {
			add(health.MirrorLag, fmt.Sprintf("has not caught up with %s for %v", l.Slowest, time.Duration(l.BehindSeconds)*time.Second),
				cmp.Or(l.Stall, l.Error, "the link is new, throttled or slower than the source's producers"))
		}
		if l.Differs != "" {
			add(health.MirrorIncomplete, "differs from its source in "+truncateText(l.Differs, maxPathBytes), l.Difference)
		} else if l.Incomplete != "" {
			add(health.MirrorIncomplete, "lacks records of "+l.Incomplete, "the source deleted records or tombstones before they were copied")
		}
	}
	return problems
}
