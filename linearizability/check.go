// Package linearizability checks that a history of client operations on logs
// and committed offsets is linearizable. It is independent of the broker.
//
// There are two checkers, so that a bug in either shows as a disagreement. The exact
// check (package anomaly) covers the whole history in nearly linear time. Porcupine
// (package model) searches windows, which are parts of the history that are small
// enough to search. Both rely on each partition's final log, its content as read
// after the run. The verdict depends only on the history and the options, never on
// a timeout.
package linearizability

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/linearizability/model"
)

// Status is the overall result of a check.
type Status uint8

// The statuses.
const (
	OK Status = iota
	Violation
	// Unknown means that no violation was found, but part of the history was not checked.
	Unknown
)

// String returns "ok", "violation" or "unknown".
func (s Status) String() string { return [...]string{"ok", "violation", "unknown"}[s] }

// Options configures Check.
type Options struct {
	anomaly.Options
	// Search limits the Porcupine search. Zero Search.Operations disables it.
	Search model.Limits
	// Kafka accepts the responses that Apache Kafka may give although they are not linearizable: a high
	// watermark below the records that come with it, and stale reads around a change of leader or
	// coordinator. The history must record Operation.Epoch and Operation.Via.
	Kafka bool
	// DurableWeak requires an append that was acknowledged with acks=1 to be in the final log.
	DurableWeak bool
}

// DefaultOptions returns options that run both checkers, for a log in which appends are
// atomic and every offset has a record.
func DefaultOptions() Options {
	return Options{Options: anomaly.Options{Atomic: true, Dense: true}, Search: model.DefaultLimits()}
}

// Verdict is the result of checking a history.
type Verdict struct {
	Status   Status
	Findings []anomaly.Finding
	// Disagreements lists contradictions between the two checkers, each a bug in one of
	// them. They make the status Violation, so that they are not overlooked.
	Disagreements []string
	// Unjudged lists the parts of the history that were not checked, with the reasons.
	Unjudged []string
	// Windows is the number of windows that Porcupine checked, and Searched the number of
	// operations in them. Left counts the operations that were dropped to bound the search.
	Windows, Searched, Left int
	// Undecided counts the windows in which a cross-check reached its search limit. The exact check covers them.
	Undecided int
	// Judged holds the windows that Porcupine checked.
	Judged []*model.Window
	// Suspects holds the windows that Porcupine found illegal; see
	// [model.Window.Visualize].
	Suspects []*model.Window
}

// String returns a summary line, followed by one line for each finding, disagreement and
// unchecked part.
func (v *Verdict) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %d findings; porcupine checked %d operations in %d windows, skipped %d\n",
		v.Status, len(v.Findings), v.Searched, v.Windows, v.Left)
	for _, f := range v.Findings {
		fmt.Fprintf(&b, "  %s\n", f)
	}
	for _, d := range v.Disagreements {
		fmt.Fprintf(&b, "  checkers disagree: %s\n", d)
	}
	for _, u := range v.Unjudged {
		fmt.Fprintf(&b, "  not checked: %s\n", u)
	}
	return b.String()
}

// Check checks a history against the final logs that it contains.
//
// A value identifies an appended record, and a token identifies an offset commit. The values
// of a log, and the tokens of a group, must be unique and nonzero. A log or committed offset
// that breaks this rule is listed in Verdict.Unjudged.
func Check(h *history.History, opt Options) *Verdict {
	v := &Verdict{}
	h = v.rewrite(h, opt)
	parts, order := groupByPartition(h)
	for _, name := range topicNames(h) {
		v.checkTopic(name, h, opt)
	}
	for _, p := range order {
		v.checkLog(p, parts[p], finalLogOf(h, p), opt)
		for _, group := range parts[p].groups {
			v.checkCommitted(group, p, parts[p].commits[group], topicDeletions(h, p.Topic), opt)
		}
	}
	switch {
	case len(v.Findings) > 0 || len(v.Disagreements) > 0:
		v.Status = Violation
	case len(v.Unjudged) > 0:
		v.Status = Unknown
	}
	return v
}

// partitionOps holds the operations on one partition.
type partitionOps struct {
	log     []*history.Operation
	commits map[string][]*history.Operation // by group
	groups  []string                        // the keys of commits, sorted
}

// groupByPartition groups operations by partition, and returns the partitions in sorted order. It
// omits operations on topics and transactions.
func groupByPartition(h *history.History) (parts map[history.Partition]*partitionOps, sorted []history.Partition) {
	parts = make(map[history.Partition]*partitionOps)
	opsOf := func(p history.Partition) *partitionOps {
		if parts[p] == nil {
			parts[p] = &partitionOps{commits: make(map[string][]*history.Operation)}
			sorted = append(sorted, p)
		}
		return parts[p]
	}
	for i := range h.Operations {
		o := &h.Operations[i]
		if o.Kind.OnTopic() || o.Kind.OnTxn() {
			continue
		}
		p := opsOf(o.Partition)
		switch o.Kind {
		case history.Commit, history.FetchCommitted, history.DeleteCommitted:
			if p.commits[o.Group] == nil {
				p.groups = append(p.groups, o.Group)
			}
			p.commits[o.Group] = append(p.commits[o.Group], o)
		default:
			p.log = append(p.log, o)
		}
	}
	for i := range h.Final {
		opsOf(h.Final[i].Partition)
	}
	for _, p := range sorted {
		slices.Sort(parts[p].groups)
	}
	slices.SortFunc(sorted, history.Partition.Compare)
	return parts, sorted
}

// topicNames returns the sorted names that occur in operations on topics.
func topicNames(h *history.History) []string {
	var names []string
	seen := make(map[string]bool)
	for i := range h.Operations {
		if o := &h.Operations[i]; o.Kind.OnTopic() && !seen[o.Partition.Topic] {
			seen[o.Partition.Topic] = true
			names = append(names, o.Partition.Topic)
		}
	}
	slices.Sort(names)
	return names
}

// checkTopic checks the creations, deletions and config operations of one topic name. These
// have no exact checker, so only Porcupine runs.
func (v *Verdict) checkTopic(name string, h *history.History, opt Options) {
	if opt.Search.Operations == 0 {
		v.Unjudged = append(v.Unjudged, fmt.Sprintf("topic %s: search is disabled", name))
		return
	}
	var ops []*history.Operation
	for i := range h.Operations {
		if o := &h.Operations[i]; o.Kind.OnTopic() && o.Partition.Topic == name {
			ops = append(ops, o)
		}
	}
	w := model.Topic(name, ops, opt.Search)
	v.addWindow(w)
	switch w.Check() {
	case model.Illegal:
		v.Suspects = append(v.Suspects, w)
		// The culprit is the first operation whose response no linearization explains.
		culprit := model.FirstIllegalTopicOp(ops, w)
		v.Findings = append(v.Findings, anomaly.Finding{
			Kind: anomaly.TopicOrder, Partition: history.Partition{Topic: name}, Operations: []int{culprit.ID},
			Text: fmt.Sprintf("no linearization exists up to %s", culprit),
		})
	case model.Unknown:
		v.Unjudged = append(v.Unjudged, fmt.Sprintf("topic %s: search reached its limit", name))
	}
}

func finalLogOf(h *history.History, p history.Partition) *history.Log {
	for i := range h.Final {
		if h.Final[i].Partition == p {
			return &h.Final[i]
		}
	}
	return nil
}

// checkLog runs the exact check on one partition's log, and then cross-checks the result with
// Porcupine. final is nil if the final log was not read. The Porcupine models need it, so only the
// exact check runs in that case.
func (v *Verdict) checkLog(p history.Partition, part *partitionOps, final *history.Log, opt Options) {
	if len(part.log) == 0 && final == nil {
		return
	}
	if problem := firstNonUnique(part.log, history.Append); problem != "" {
		v.Unjudged = append(v.Unjudged, fmt.Sprintf("%s: %s", p, problem))
		return
	}
	// Transaction markers and aborted records leave gaps.
	opt.Dense = opt.Dense && !slices.ContainsFunc(part.log, func(o *history.Operation) bool { return o.Txn != 0 })
	found := anomaly.Log(p, part.log, final, opt.Options)
	v.Findings = append(v.Findings, found...)
	if final == nil {
		v.Unjudged = append(v.Unjudged, fmt.Sprintf("%s: the final log was not read, so lost writes cannot be detected", p))
		return
	}
	if opt.Search.Operations == 0 {
		return
	}
	v.checkStart(p, part.log, final, found, opt)
	// The log model sees only the records of the final log. If a prefix was deleted, the exact
	// check may fail on records that the model does not see, so the two results are not comparable.
	comparable := final.Start == 0 && !slices.ContainsFunc(part.log, func(o *history.Operation) bool { return o.Start > 0 })
	// Gaps and wrong log start offsets do not count as failures here, because the log model cannot
	// express them.
	exactFailed := slices.ContainsFunc(found, func(f anomaly.Finding) bool {
		return f.Kind != anomaly.Gap && f.Kind != anomaly.DeletedRead && f.Kind != anomaly.StartAhead
	})
	windows, err := model.Log(p, part.log, final, opt.Atomic, opt.Search)
	if err != nil {
		// The history contradicts the final log in any order, so the exact check should have failed
		// too.
		if !exactFailed {
			v.Disagreements = append(v.Disagreements, fmt.Sprintf("%s: the exact check passes, but the model reports: %v", p, err))
		}
		return
	}
	v.crossCheck(p.String(), windows, exactFailed, comparable)
}

// checkStart cross-checks the log start offset with Porcupine, if any DeleteRecords
// succeeded.
func (v *Verdict) checkStart(p history.Partition, ops []*history.Operation, final *history.Log, found []anomaly.Finding, opt Options) {
	deletes := func(o *history.Operation) bool { return o.Kind == history.DeleteRecords && o.Outcome == history.OK }
	if !slices.ContainsFunc(ops, deletes) {
		return
	}
	// Of the exact check's findings, the start offset model can express only DeletedRead.
	exactFailed := slices.ContainsFunc(found, func(f anomaly.Finding) bool { return f.Kind == anomaly.DeletedRead })
	// The model does not compare a response with its own request. The results are therefore not
	// comparable if a DeleteRecords reports a start offset below the requested one, or a Read
	// reports one above its fetch offset.
	contradictsRequest := func(o *history.Operation) bool {
		return o.Kind == history.DeleteRecords && o.Start < o.From || o.Kind == history.Read && o.Start > o.From
	}
	comparable := !slices.ContainsFunc(ops, contradictsRequest)
	v.crossCheck("start of "+p.String(), model.Start(p, ops, final, opt.Search), exactFailed, comparable)
}

// topicDeletions returns the sorted call times of the deletions of a topic that may have
// taken effect.
func topicDeletions(h *history.History, topic string) (at []history.Time) {
	for i := range h.Operations {
		if o := &h.Operations[i]; o.Kind == history.DeleteTopic && o.Partition.Topic == topic && o.Outcome != history.Failed {
			at = append(at, o.Call)
		}
	}
	slices.Sort(at)
	return at
}

// checkCommitted checks one group's committed offset in one partition. deletions is the result of
// topicDeletions. Both checkers run, unless the offset may have been deleted.
func (v *Verdict) checkCommitted(group string, p history.Partition, ops []*history.Operation, deletions []history.Time, opt Options) {
	name := fmt.Sprintf("%s group %s", p, group)
	if problem := firstNonUnique(ops, history.Commit); problem != "" {
		v.Unjudged = append(v.Unjudged, fmt.Sprintf("%s: %s", name, problem))
		return
	}
	deletesOffset := func(o *history.Operation) bool {
		return o.Kind == history.DeleteCommitted && o.Outcome != history.Failed
	}
	if len(deletions) > 0 || slices.ContainsFunc(ops, deletesOffset) {
		v.checkDeletedOffsets(group, p, ops, deletions, opt)
		return
	}
	found := anomaly.Committed(group, p, ops)
	v.Findings = append(v.Findings, found...)
	if opt.Search.Operations > 0 {
		const comparable = true // the model can express every finding about a committed offset
		v.crossCheck(name, model.Committed(group, p, ops, opt.Search), len(found) > 0, comparable)
	}
}

// checkDeletedOffsets checks a committed offset that was deleted, directly or with its
// topic. This case has no exact checker, so only Porcupine runs.
func (v *Verdict) checkDeletedOffsets(group string, p history.Partition, ops []*history.Operation, deletions []history.Time, opt Options) {
	name := fmt.Sprintf("%s group %s", p, group)
	if opt.Search.Operations == 0 {
		v.Unjudged = append(v.Unjudged, name+": search is disabled")
		return
	}
	w := model.DeletableOffset(group, p, ops, deletions, opt.Search)
	v.addWindow(w)
	switch w.Check() {
	case model.Illegal:
		v.Suspects = append(v.Suspects, w)
		culprit := model.FirstIllegalFetch(ops, w)
		v.Findings = append(v.Findings, anomaly.Finding{
			Kind: anomaly.CommitOrder, Partition: p, Group: group, Operations: []int{culprit.ID},
			Text: fmt.Sprintf("no linearization of commits and deletions exists up to %s", culprit),
		})
	case model.Unknown:
		v.Unjudged = append(v.Unjudged, name+": search reached its limit")
	}
}

// crossCheck runs Porcupine on the windows and records any disagreement with the exact
// check. An illegal window always contradicts an exact check that passed. A legal window
// contradicts a failed exact check only if the window holds the whole history and comparable
// is set. comparable means that Porcupine's model can express the exact check's findings.
func (v *Verdict) crossCheck(name string, windows []*model.Window, exactFailed, comparable bool) {
	illegal, unknown := false, false
	for _, w := range windows {
		v.addWindow(w)
		switch w.Check() {
		case model.Illegal:
			illegal = true
			v.Suspects = append(v.Suspects, w)
			if !exactFailed {
				v.Disagreements = append(v.Disagreements, fmt.Sprintf("%s: the exact check finds nothing, Porcupine finds %s illegal", name, w.Name))
			}
		case model.Unknown:
			// The exact check covers this window; only the cross-check is missing.
			unknown = true
			v.Undecided++
		}
	}
	wholeHistoryLegal := !illegal && !unknown && len(windows) == 1 && windows[0].Whole
	if exactFailed && comparable && wholeHistoryLegal {
		v.Disagreements = append(v.Disagreements, fmt.Sprintf("%s: the exact check has findings, Porcupine finds it legal", name))
	}
}

// addWindow adds a window to the verdict's statistics.
func (v *Verdict) addWindow(w *model.Window) {
	v.Judged = append(v.Judged, w)
	v.Windows++
	v.Searched += len(w.IDs)
	v.Left += w.Left
}

// firstNonUnique describes the first value or token, among operations of the given kind,
// that is 0 or repeated. It returns "" if there is none.
func firstNonUnique(ops []*history.Operation, kind history.Kind) string {
	owners := make(map[history.Value]int)
	for _, o := range ops {
		if o.Kind != kind {
			continue
		}
		values := o.Values
		if kind == history.Commit {
			values = []history.Value{o.Token}
		}
		for _, value := range values {
			owner, duplicate := owners[value]
			switch {
			case value == 0:
				return fmt.Sprintf("operation #%d has no unique value", o.ID)
			case duplicate:
				return fmt.Sprintf("operations #%d and #%d both have value %#x", owner, o.ID, uint64(value))
			}
			owners[value] = o.ID
		}
	}
	return ""
}
