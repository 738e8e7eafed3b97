package cluster

// This file groups problems by their cause, and prints each procedure of a cause once.

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/internal/advice"
	"github.com/pawlbroker/pawl/internal/sys/terminal"
)

// byCause groups problems by their cause, and leaves out the mere consequences of others. Nodes and the cluster come
// before partitions. The first problem of a group is its headline.
func byCause(problems []problem) (groups [][]problem) {
	var ofNodes, ofPartitions []problem
	faults := map[string]bool{}
	for _, p := range problems {
		if p.Topic != "" && p.Node == nil {
			ofPartitions = append(ofPartitions, p)
			continue
		}
		alert := health.Alert{Problem: problem{Kind: p.Kind, Resource: health.Resource{Node: p.Node}}}
		ofNodes, faults[alert.Key()] = append(ofNodes, p), true
	}
	positions := map[string]int{}
	for _, p := range append(ofNodes, ofPartitions...) {
		i, isKnown := positions[p.Cause]
		switch {
		case faults[p.CausedBy]:
		case !isKnown || p.Cause == "":
			positions[p.Cause] = len(groups)
			groups = append(groups, []problem{p})
		case p.Kind == health.NodeFenced: // the headline of a node's absence, as in the console and the alerts
			groups[i] = slices.Insert(groups[i], 0, p)
		default:
			groups[i] = append(groups[i], p)
		}
	}
	return groups
}

// shownCauses is byCause without the groups that have no next step, and those of topics beyond maxCausesPerKind.
func shownCauses(problems []problem) [][]problem {
	counts := map[health.Kind]int{}
	return slices.DeleteFunc(byCause(problems), func(group []problem) bool {
		p := group[0]
		counts[p.Kind]++
		return p.NextStep == "" || p.Topic != "" && counts[p.Kind] > maxCausesPerKind
	})
}

// printCause prints a group of byCause. After the headline's advice, it prints only what differs for other problems.
func printCause(w io.Writer, group []problem) {
	head := group[0]
	fmt.Fprintf(w, "%s, %s\n  cause: %s\n", head.Kind, terminal.Quote(head.Name()), terminal.Quote(terminal.Advice(w, head.Cause)))
	if len(head.Evidence) > 0 {
		fmt.Fprintln(w, "  evidence:", terminal.Quote(strings.Join(head.Evidence, "; ")))
	}
	headLines := stepLines(w, head)
	printSteps(w, "next step", headLines)

	sentences, procedures := map[string]bool{head.NextStep: true}, map[string]bool{procedure(head): true}
	hidden := 0
	for _, p := range group[1:] {
		switch {
		case sentences[p.NextStep]:
		case procedures[procedure(p)], p.Topic != "" && len(procedures) >= maxCausesPerKind:
			hidden++
		default:
			lines, shared := stepLines(w, p), 0
			for shared < min(len(lines)-1, len(headLines)) && lines[shared] == headLines[shared] {
				shared++
			}
			printSteps(w, "for "+terminal.Quote(p.Name()), lines[shared:])
			procedures[procedure(p)] = true
		}
		sentences[p.NextStep] = true
	}
	if hidden > 0 {
		fmt.Fprintf(w, "  --json has the commands for %d more\n", hidden)
	}
}

// procedure is the same for the problems of topics whose advice differs only in its commands.
func procedure(p problem) string {
	if p.Topic == "" {
		return p.NextStep
	}
	return cmp.Or(advice.Advice(p.Steps).Procedure(), p.NextStep)
}

// stepLines returns the steps of a problem, with commands for the selected cluster.
func stepLines(w io.Writer, p problem) []string {
	if len(p.Steps) == 0 {
		return []string{terminal.Advice(w, p.NextStep)}
	}
	return advice.Advice(p.Steps).Lines(func(command string) string { return terminal.Advice(w, command) })
}

func printSteps(w io.Writer, label string, lines []string) {
	separator := " "
	if len(lines) > 1 {
		separator = "\n    - "
	}
	var items []string
	for _, line := range lines {
		items = append(items, separator+terminal.Quote(line))
	}
	fmt.Fprintf(w, "  %s:%s\n", label, strings.Join(items, ";"))
}
