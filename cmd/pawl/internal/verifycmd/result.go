package verifycmd

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/internal/plural"
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
)

const verdictOK, verdictViolation, verdictInconclusive = "ok", "violation", "inconclusive"

// result is the outcome of a check, as --json prints it.
type result struct {
	Verdict    string         `json:"verdict"`
	Model      string         `json:"model"`
	Summary    string         `json:"summary"`
	Ops        map[string]int `json:"ops"`       // by outcome
	Porcupine  map[string]int `json:"porcupine"` // operations, windows and undecided windows
	Violations []violation    `json:"violations,omitempty"`
	Unchecked  []string       `json:"unchecked,omitempty"`
	Errors     map[string]int `json:"errors,omitempty"` // of the operations
	Outage     *outage        `json:"longest_outage,omitempty"`
}

type violation struct {
	Kind       string   `json:"kind"`
	Text       string   `json:"text"`
	Operations []string `json:"operations,omitempty"`

	ids []int // of Operations
}

var (
	runPrefix = regexp.MustCompile(namePrefix + `[0-9a-f]+-`)
	errorName = regexp.MustCompile(`\b[A-Z]+(_[A-Z]+)+\b`)
)

// shorten removes what all names of a run have in common.
func shorten(text string) string { return runPrefix.ReplaceAllString(text, "") }

func check(h *history.History, model string) result {
	opt := linearizability.DefaultOptions()
	opt.Kafka, opt.DurableWeak = model == modelKafka, true
	v := linearizability.Check(h, opt)
	ok, failed, unknown := h.Count()
	res := result{
		Verdict: verdictOK, Model: model,
		Summary:   fmt.Sprintf("%d operations (%d ok, %d failed, %d unknown), model %s", len(h.Operations), ok, failed, unknown, model),
		Ops:       map[string]int{"ok": ok, "failed": failed, "unknown": unknown},
		Porcupine: map[string]int{"operations": v.Searched, "windows": v.Windows, "undecided": v.Undecided},
		Unchecked: append(v.Unjudged, untested(h)...),
		Errors:    map[string]int{},
		Outage:    longestOutage(h),
	}
	for i := range h.Operations {
		if o := &h.Operations[i]; isError(o) {
			res.Errors[cause(o)]++
		}
	}
	// A lost write comes first, since it causes many other anomalies.
	priority := map[anomaly.Kind]int{anomaly.LostWrite: 1, anomaly.Unseen: 1}
	slices.SortStableFunc(v.Findings, func(a, b anomaly.Finding) int { return priority[b.Kind] - priority[a.Kind] })
	for _, f := range v.Findings {
		found := violation{Kind: string(f.Kind), Text: shorten(f.String()), ids: f.Operations}
		for _, id := range f.Operations {
			found.Operations = append(found.Operations, describe(&h.Operations[id]))
		}
		res.Violations = append(res.Violations, found)
	}
	for _, d := range v.Disagreements {
		res.Unchecked = append(res.Unchecked, "the checkers disagree, which is a bug in pawl verify: "+d)
	}
	if len(res.Violations) > 0 {
		res.Verdict = verdictViolation
	} else if len(res.Unchecked) > 0 {
		res.Verdict = verdictInconclusive
	}
	return res
}

// untested lists where the history is consistent only because too little succeeded.
func untested(h *history.History) (reasons []string) {
	if len(h.Operations) == 0 {
		return []string{"the history has no operations"}
	}
	type offsetKey struct {
		group     string
		partition history.Partition
	}
	appends := map[string]int{} // acknowledged ones, by topic
	attempted, succeeded := map[history.Kind]bool{}, map[history.Kind]bool{}
	lastCommit, lastFetch := map[offsetKey]history.Time{}, map[offsetKey]history.Time{}
	for i := range h.Operations {
		o := &h.Operations[i]
		ok, key := o.Outcome == history.OK, offsetKey{o.Group, o.Partition}
		if o.Kind != history.Commit || o.Txn == 0 {
			attempted[o.Kind], succeeded[o.Kind] = true, succeeded[o.Kind] || ok
		}
		switch {
		case !ok:
		case o.Kind == history.Append:
			appends[o.Partition.Topic]++
		case o.Kind == history.Commit:
			lastCommit[key] = max(lastCommit[key], o.Return)
		case o.Kind == history.FetchCommitted:
			lastFetch[key] = max(lastFetch[key], o.Call)
		}
	}
	for _, log := range h.Final {
		appends[log.Partition.Topic]-- // the barrier of the final read
	}
	for topic, n := range appends {
		if n <= 0 {
			reasons = append(reasons, topic+": no append was acknowledged before the final read")
		}
	}
	for key, at := range lastCommit {
		if lastFetch[key] < at {
			reasons = append(reasons, fmt.Sprintf("%s group %s: the final offset was not fetched", key.partition, key.group))
		}
	}
	if attempted[history.Commit] && !succeeded[history.Commit] || attempted[history.FetchCommitted] && len(lastCommit) == 0 {
		reasons = append(reasons, "no offset commit was acknowledged")
	}
	if attempted[history.InitProducer] && !succeeded[history.CommitTxn] {
		reasons = append(reasons, "no transaction committed")
	}
	slices.Sort(reasons)
	return reasons
}

// isError leaves out the rejected commits of fenced producers, which the workload provokes.
func isError(o *history.Operation) bool {
	return o.Outcome != history.OK && (o.Kind != history.CommitTxn || cause(o) != "PRODUCER_FENCED")
}

// cause returns the name of an operation's Kafka error, or else its innermost message.
func cause(o *history.Operation) string {
	if strings.Contains(o.Note, "closed the connection") { // franz-go goes on to suspect TLS or SASL, which setup has tested
		return "EOF"
	}
	messages := strings.Split(o.Note, ": ")
	return cmp.Or(errorName.FindString(o.Note), messages[len(messages)-1], "unspecified")
}

// describe is Operation.String with times in seconds, and with what explains a failover.
func describe(o *history.Operation) string {
	text := o.String()
	text = fmt.Sprintf("%.6fs  %s", time.Duration(o.Call).Seconds(), text[:strings.LastIndex(text, " [")])
	switch {
	case o.Outcome != history.OK:
		text += ": " + cause(o)
	case o.Weak:
		text += ", acks=1"
	case o.Kind == history.Read || o.Kind == history.ListEnd:
		text += fmt.Sprint(", leader epoch ", o.Epoch)
	case o.Group != "":
		text += fmt.Sprint(", coordinator ", o.Via)
	}
	if o.Return != history.Never {
		text += fmt.Sprint(", took ", time.Duration(o.Return-o.Call).Round(time.Microsecond))
	}
	return shorten(text)
}

// examples returns the first violation of each kind.
func (res result) examples() (first []violation) {
	for _, v := range res.Violations {
		if !slices.ContainsFunc(first, func(other violation) bool { return other.Kind == v.Kind }) {
			first = append(first, v)
		}
	}
	return first
}

func (v violation) String() string {
	return strings.Join(append([]string{v.Text}, v.Operations...), "\n  ")
}

func (res result) headline() string { return res.Verdict + ": " + res.Summary }

// notes returns the lines that follow the violations.
func (res result) notes() (text string) {
	if more := len(res.Violations) - len(res.examples()); more > 0 {
		text += "--json lists " + plural.Count(more, "more violation") + ".\n"
	}
	const maxListed = 5
	for _, reason := range res.Unchecked[:min(len(res.Unchecked), maxListed)] {
		text += "Not checked: " + shorten(reason) + "\n"
	}
	if more := len(res.Unchecked) - maxListed; more > 0 {
		text += fmt.Sprintf("Not checked: %d more, which --json lists\n", more)
	}
	causes := slices.SortedFunc(maps.Keys(res.Errors), func(a, b string) int { return cmp.Or(res.Errors[b]-res.Errors[a], cmp.Compare(a, b)) })
	causes = causes[:min(len(causes), maxListed)]
	for i, name := range causes {
		causes[i] = fmt.Sprint(res.Errors[name], " ", name)
	}
	if len(causes) > 0 {
		text += "Most frequent errors: " + strings.Join(causes, "; ") + "\n"
	}
	if res.Outage != nil {
		text += res.Outage.String() + "\n"
	}
	return text
}

func (res result) print(w io.Writer) {
	fmt.Fprintln(w, res.headline())
	for _, v := range res.examples() {
		fmt.Fprintln(w, v)
	}
	fmt.Fprint(w, res.notes())
}
