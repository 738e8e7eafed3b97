package recording

import (
	"slices"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
	"github.com/pawlbroker/pawl/storage/record"
)

// A name says which job a result is of, among those that wait for theirs. Results
// of a lane come in the order of its jobs, so that the lane is name enough; but for
// lookups, which have tickets, and for early results, whose appends are known by
// their batches.
type name struct {
	lane   job.Lane
	early  bool
	log    storage.LogID
	from   record.Offset
	next   record.Offset
	ticket job.Ticket
	loads  bool // tickets of loads are others
}

func nameOf(j job.Job, early bool) name {
	if j == nil {
		return name{}
	}
	n := name{lane: j.Lane(), early: early}
	switch j := j.(type) {
	case job.Append:
		if early {
			n.log, n.from, n.next = j.Log, j.Batches[0].BaseOffset(), j.Batches[len(j.Batches)-1].NextOffset()
		}
	case job.Read:
		n.ticket = j.Ticket
	case job.Lookup:
		n.ticket = j.Ticket
	case job.FindExpired:
		n.ticket = j.Ticket
	case job.Scrub:
		n.ticket = j.Ticket
	case job.Inspect:
		n.ticket = j.Ticket
	case job.ReadCopy:
		n.ticket = j.Ticket
	case job.Recompress:
		n.ticket = j.Ticket
	case job.FindInvalid:
		n.ticket = j.Ticket
	case job.Load:
		n.ticket, n.loads = j.Ticket, true
	}
	return n
}

func (c *coder) name(n *name) {
	number(c, &n.lane)
	switch {
	case n.lane == job.Reads:
		number(c, &n.ticket)
		c.flag(&n.loads)
	case n.lane == job.Logs:
		if c.flag(&n.early); n.early {
			c.log(&n.log)
			number(c, &n.from)
			number(c, &n.next)
		}
	}
}

// waiting are the jobs without results, by lane and in order.
type waiting [job.Lanes][]job.Job

func (w *waiting) add(j job.Job) { w[j.Lane()] = append(w[j.Lane()], j) }

// take is the job of that name, which waits no more unless the result is early; or
// nil.
func (w *waiting) take(n name) job.Job {
	if int(n.lane) >= len(w) {
		return nil
	}
	lane := w[n.lane]
	i := slices.IndexFunc(lane, func(j job.Job) bool {
		_, appends := j.(job.Append)
		return (appends || !n.early) && nameOf(j, n.early) == n
	})
	if i < 0 {
		return nil
	}
	j := lane[i]
	if !n.early {
		w[n.lane] = slices.Delete(lane, i, i+1)
	}
	return j
}
