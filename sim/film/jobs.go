package film

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// outstanding is disk work that a node has not been told the end of.
type outstanding struct {
	job  int // its place in the film
	name string
}

// nameOf is what tells a job from the others that a node waits for, unless they are
// told of in the order in which they were submitted.
func nameOf(j job.Job) string {
	switch j := j.(type) {
	case job.Read:
		return fmt.Sprintf("ticket %d", j.Ticket)
	case job.Lookup:
		return fmt.Sprintf("ticket %d", j.Ticket)
	case job.Load:
		return fmt.Sprintf("ticket %d", j.Ticket)
	}
	return j.String()
}

// Submit says that a node has work for its disk.
func (c *Camera) Submit(i int, j job.Job) {
	if c == nil {
		return
	}
	f := Job{Node: i, At: c.k.Now(), Cause: c.cause}
	kind, text, _ := strings.Cut(j.String(), " ")
	f.Kind, f.Text = kind, text
	switch j := j.(type) {
	case job.Append:
		for _, b := range j.Batches {
			f.Bytes += len(b)
		}
		c.on(&f, j.Log, fmt.Sprintf("[%d,%d)", j.Batches[0].BaseOffset(), j.Batches[len(j.Batches)-1].NextOffset()))
	case job.Truncate:
		c.on(&f, j.Log, fmt.Sprintf("to %d", j.End))
	case job.Reset:
		c.on(&f, j.Log, fmt.Sprintf("to start offset %d", j.Start))
	case job.RaiseStart:
		c.on(&f, j.Log, fmt.Sprintf("start offset to %d", j.Start))
	case job.Delete:
		c.on(&f, j.Log, "")
	case job.Roll:
		c.on(&f, j.Log, "")
	case job.Scrub:
		c.on(&f, j.Log, fmt.Sprintf("from %d", j.From))
	case job.Swap:
		c.on(&f, j.Log, "")
	case job.FindExpired:
		c.on(&f, j.Log, "")
	case job.CopyTail:
		c.on(&f, j.Log, "")
	case job.Split:
		c.on(&f, j.Log, "")
	case job.Compact:
		if c.on(&f, j.Log, ""); j.Plan != nil {
			f.Text += fmt.Sprintf(" below %d", j.Plan.Limit)
		}
	case job.Load:
		c.on(&f, j.Region.Log, "")
		f.Bytes = int(j.Region.Len)
	case job.SaveQuorum:
		f.Kind, f.Text, f.Partitions = "save", fmt.Sprintf("%d records", len(j.Records)), []int{metadataLog}
		for _, r := range j.Records {
			f.Bytes += len(r)
		}
	}
	n := &c.nodes[i]
	n.jobs = append(n.jobs, outstanding{len(c.film.Jobs), nameOf(j)})
	c.film.Jobs = append(c.film.Jobs, f)
}

// on says which log a job is about.
func (c *Camera) on(f *Job, log storage.LogID, text string) {
	name := fmt.Sprintf("%s-%d", c.topics[log.Topic], log.Partition)
	f.Partitions, f.Text = []int{c.Partition(name)}, strings.TrimSpace(name+" "+text)
}

// done is the job whose result a node is told.
func (c *Camera) done(n *node, r *job.Result) Cause {
	name := nameOf(r.Job)
	i := slices.IndexFunc(n.jobs, func(o outstanding) bool { return o.name == name })
	if i < 0 {
		return 0
	}
	at := n.jobs[i].job
	f := &c.film.Jobs[at]
	if r.Early {
		f.Shown = c.k.Now()
		return -Cause(at + 1)
	}
	f.Until = c.k.Now()
	if j, ok := r.Job.(job.Read); ok && r.Region.Len > 0 {
		c.on(f, r.Region.Log, fmt.Sprintf("[%d,%d)", j.From, j.Limit)) // a view does not say of which log it is
	}
	if r.Err != nil {
		f.Error = r.Err.Error()
	}
	n.jobs = slices.Delete(n.jobs, i, i+1)
	return -Cause(at + 1)
}

// abandon ends what a process had its disk do: what it comes to is for the next to
// find out.
func (c *Camera) abandon(n *node) {
	for _, o := range n.jobs {
		f := &c.film.Jobs[o.job]
		f.Until, f.Error = c.k.Now(), "process exited"
	}
	n.jobs = nil
}
