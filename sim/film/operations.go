package film

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/linearizability"
	"github.com/pawlbroker/pawl/linearizability/anomaly"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/workloads"
)

// Watch returns a workload that does what load does, in sight of the camera. Its first
// client is number first; host is where a client runs.
func (c *Camera) Watch(load workloads.Workload, first int, host func(client int) int) workloads.Workload {
	if c == nil {
		return load
	}
	return &watched{load, c, first, host, map[history.Client]int{}}
}

type watched struct {
	workloads.Workload
	c     *Camera
	first int
	host  func(int) int
	busy  map[history.Client]int // with which operation of the film
}

// Next implements workloads.Workload.
func (w *watched) Next(client history.Client, now history.Time, rng *rand.Rand) (workloads.Op, bool) {
	op, ok := w.Workload.Next(client, now, rng)
	if ok {
		number := w.first + int(client)
		w.busy[client] = len(w.c.film.Operations)
		w.c.film.Operations = append(w.c.film.Operations, Operation{Host: w.host(number), Client: number, At: clock.Instant(now)})
		w.tell(client, op, now, history.Never, workloads.Result{Outcome: history.Unknown})
	}
	return op, ok
}

// Done implements workloads.Workload.
func (w *watched) Done(client history.Client, op workloads.Op, call, ret history.Time, r workloads.Result) {
	w.Workload.Done(client, op, call, ret, r)
	w.tell(client, op, call, ret, r)
	o := &w.c.film.Operations[w.busy[client]]
	o.Until = w.c.k.Now()
	w.c.carried(o)
}

// tell notes what is known of a client's operation.
func (w *watched) tell(client history.Client, op workloads.Op, call, ret history.Time, r workloads.Result) {
	var h history.History
	workloads.Record(&h, client, op, call, ret, r)
	place := w.busy[client]
	w.c.calls[callOf(&h.Operations[0])] = place
	w.c.tell(&w.c.film.Operations[place], &h.Operations[0])
}

// carriers are the requests that carry operations.
var carriers = map[string][]string{
	history.Append.String(): {"Produce"}, history.Read.String(): {"Fetch"}, history.ListEnd.String(): {"ListOffsets"},
	history.ListStart.String(): {"ListOffsets"}, history.DeleteRecords.String(): {"DeleteRecords"}, history.Commit.String(): {"OffsetCommit"},
	history.FetchCommitted.String(): {"OffsetFetch"}, history.DeleteCommitted.String(): {"OffsetDelete", "DeleteGroups"},
	history.CreateTopic.String(): {"CreateTopics"}, history.DeleteTopic.String(): {"DeleteTopics"},
	history.SetConfig.String(): {"IncrementalAlterConfigs", "AlterConfigs"}, history.GetConfig.String(): {"DescribeConfigs"},
}

// carried finds the messages that carried an operation: those of its kind and on its
// partition, from its host, and what answered them. Clients that share a host may share
// some.
func (c *Camera) carried(o *Operation) {
	for i := len(c.film.Messages) - 1; i >= 0 && c.film.Messages[i].At >= o.At; i-- {
		m := &c.film.Messages[i]
		mine := m.From == o.Host || m.To == o.Host && m.Answers > 0
		if mine && slices.Contains(carriers[o.Kind], m.Kind) && (o.Partition < 0 || slices.Contains(m.Partitions, o.Partition)) {
			o.Messages = append(o.Messages, i)
		}
	}
	slices.Reverse(o.Messages)
}

// about is the partition that has what an operation is about, or -1 if it is on a topic.
func (c *Camera) about(h *history.Operation) int {
	switch {
	case h.Kind.OnTopic():
		return -1
	case h.Group != "":
		return c.group(h.Group)
	}
	return c.Partition(h.Partition.String())
}

// tell says in words what a client asked for and what it was told.
func (c *Camera) tell(o *Operation, h *history.Operation) {
	o.Kind, o.Outcome, o.Partition = h.Kind.String(), h.Outcome.String(), c.about(h)
	on := h.Partition.Topic
	if !h.Kind.OnTopic() {
		on = h.Partition.String()
	}
	ok := h.Outcome == history.OK
	asked, told := "", ""
	switch h.Kind {
	case history.Append:
		asked, told = fmt.Sprintf("append %d to %s", len(h.Values), on), fmt.Sprintf("at %d", h.Base)
	case history.Read:
		asked, told = fmt.Sprintf("read %s from %d", on, h.From), fmt.Sprintf("%d records, end %d", len(h.Records), h.End)
		if h.OutOfRange {
			told = "out of range"
		}
	case history.ListEnd:
		asked, told = "end of "+on, fmt.Sprint(h.End)
	case history.ListStart:
		asked, told = "start of "+on, fmt.Sprint(h.Start)
	case history.DeleteRecords:
		asked, told = fmt.Sprintf("delete %s below %d", on, h.From), fmt.Sprintf("starts at %d", h.Start)
	case history.Commit:
		asked = fmt.Sprintf("commit %d of %s for group %s", h.Committed, on, h.Group)
	case history.FetchCommitted:
		asked, told = fmt.Sprintf("fetch offset of %s for group %s", on, h.Group), fmt.Sprint(h.Committed)
	case history.DeleteCommitted:
		asked = fmt.Sprintf("delete offset of %s for group %s", on, h.Group)
	default:
		asked, told = h.Kind.String()+" "+on, fmt.Sprintf("token %d, exists %t", h.Token, h.There)
	}
	o.Text = asked
	switch {
	case ok && told != "":
		o.Text += " → " + told
	case !ok:
		o.Text += " → " + o.Outcome
		if h.Note != "" {
			o.Text += ": " + h.Note
		}
	}
}

// call tells an operation from all others. A history has what was asked of several
// partitions at once as so many.
type call struct {
	at           history.Time
	kind         history.Kind
	topic, group string
}

func callOf(o *history.Operation) call { return call{o.Call, o.Kind, o.Partition.Topic, o.Group} }

// Judged notes in which orders the operations of a history may have taken effect, by the
// judge.
func (c *Camera) Judged(h *history.History, v *linearizability.Verdict) {
	if c == nil {
		return
	}
	c.judged = nil
	for i := range h.Operations {
		c.judged = append(c.judged, c.calls[callOf(&h.Operations[i])])
	}
	for i, w := range v.Judged {
		for _, id := range w.IDs {
			c.film.Operations[c.judged[id]].Order = i + 1
		}
		at := clock.Instant(0)
		for place, id := range w.Order() {
			o := &c.film.Operations[c.judged[id]]
			at = max(at, o.At)
			o.Place, o.Point = place+1, at
		}
	}
}

// accuse says which operations a finding is about. It went wrong when the last of them was
// told what it was told.
func (c *Camera) accuse(v *Verdict, f anomaly.Finding) {
	v.Partition, v.Cause, v.At = c.Partition(f.Partition.String()), 0, 0
	if f.Group != "" {
		v.Partition = c.group(f.Group)
	}
	for _, id := range f.Operations {
		place := c.judged[id]
		o := &c.film.Operations[place]
		v.Operations = append(v.Operations, place)
		v.At = max(v.At, o.At, o.Until)
		o.Place = -1
	}
}
