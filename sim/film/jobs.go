package film

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/storage"
	"github.com/pawlbroker/pawl/storage/job"
)

// pendingJob is a disk job whose result the node has not received.
type pendingJob struct {
	job int // index in Film.Jobs
	key string
}

// jobKey returns the key that matches a result with its job. Reads and lookups have a unique id, their
// ticket. Other jobs are identified by their description, and those with equal descriptions complete in
// the order of their submission.
func jobKey(j job.Job) string {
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

// Submit records that node i has submitted a disk job. By default its kind is the first word of its
// String, and its text is the rest. Most jobs on one log get a text that names the partition instead.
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
		c.setLog(&f, j.Log, fmt.Sprintf("[%d,%d)", j.Batches[0].BaseOffset(), j.Batches[len(j.Batches)-1].NextOffset()))
	case job.Truncate:
		c.setLog(&f, j.Log, fmt.Sprintf("to %d", j.End))
	case job.Reset:
		c.setLog(&f, j.Log, fmt.Sprintf("to start offset %d", j.Start))
	case job.RaiseStart:
		c.setLog(&f, j.Log, fmt.Sprintf("start offset to %d", j.Start))
	case job.Delete:
		c.setLog(&f, j.Log, "")
	case job.Roll:
		c.setLog(&f, j.Log, "")
	case job.Scrub:
		c.setLog(&f, j.Log, fmt.Sprintf("from %d", j.From))
	case job.Swap:
		c.setLog(&f, j.Log, "")
	case job.FindExpired:
		c.setLog(&f, j.Log, "")
	case job.CopyTail:
		c.setLog(&f, j.Log, "")
	case job.Split:
		c.setLog(&f, j.Log, "")
	case job.Compact:
		if c.setLog(&f, j.Log, ""); j.Plan != nil {
			f.Text += fmt.Sprintf(" below %d", j.Plan.Limit)
		}
	case job.Load:
		c.setLog(&f, j.Region.Log, "")
		f.Bytes = int(j.Region.Len)
	case job.SaveQuorum:
		f.Kind, f.Text, f.Partitions = "save", fmt.Sprintf("%d records", len(j.Records)), []int{metadataLog}
		for _, r := range j.Records {
			f.Bytes += len(r)
		}
	}
	n := &c.nodes[i]
	n.jobs = append(n.jobs, pendingJob{len(c.film.Jobs), jobKey(j)})
	c.film.Jobs = append(c.film.Jobs, f)
}

// setLog sets the partition and description of a job.
func (c *Camera) setLog(f *Job, log storage.LogID, text string) {
	name := fmt.Sprintf("%s-%d", c.topics[log.Topic], log.Partition)
	f.Partitions, f.Text = []int{c.Partition(name)}, strings.TrimSpace(name+" "+text)
}

// jobCause records a job's result in the timeline. It returns the job as the Cause of what the node does
// next, or 0 if no pending job matches the result.
func (c *Camera) jobCause(n *nodeState, r *job.Result) Cause {
	key := jobKey(r.Job)
	i := slices.IndexFunc(n.jobs, func(o pendingJob) bool { return o.key == key })
	if i < 0 {
		return 0
	}
	at := n.jobs[i].job
	f := &c.film.Jobs[at]
	// An early result says that an append is readable but not synced. The job stays pending until its
	// final result.
	if r.Early {
		f.Shown = c.k.Now()
		return -Cause(at + 1)
	}
	f.Until = c.k.Now()
	if j, ok := r.Job.(job.Read); ok && r.Region.Len > 0 {
		c.setLog(f, r.Region.Log, fmt.Sprintf("[%d,%d)", j.From, j.Limit)) // the job's view does not identify its log
	}
	if r.Err != nil {
		f.Error = r.Err.Error()
	}
	n.jobs = slices.Delete(n.jobs, i, i+1)
	return -Cause(at + 1)
}

// abandonJobs ends the pending jobs of a process that has exited. Only the next recovery
// shows whether they took effect.
func (c *Camera) abandonJobs(n *nodeState) {
	for _, o := range n.jobs {
		f := &c.film.Jobs[o.job]
		f.Until, f.Error = c.k.Now(), "process exited"
	}
	n.jobs = nil
}
