package timeline

import "github.com/pawlbroker/pawl/broker/clock"

// Streamer streams a timeline in increments while a Recorder records into its Timeline. The Timeline's lists only grow,
// so an increment mostly consists of their new tails. But messages, jobs and operations are open when they
// are added, and change when they end. A Streamer remembers the open ones, and sends each again once it has
// ended.
type Streamer struct {
	Timeline Timeline
	sent     Timeline // as of the previous Increment; gives the lengths of its lists
	// The indexes of the entries that were open as of the previous Increment.
	openMessages, openJobs, openOperations []int
}

// Increment holds the entries of a timeline that were added or changed since the previous Increment.
// It shares memory with the Timeline. timeline.js in package report reads its JSON form.
type Increment struct {
	Timeline
	Now     clock.Instant `json:"now"`
	Again   []Update      `json:"again,omitempty"`   // entries that are sent again, because they have changed
	Verdict *Verdict      `json:"verdict,omitempty"` // set once the run has ended
}

// Update replaces an entry of an earlier Increment. It holds the JSON name of its list, its index,
// and its new value.
type Update [3]any

// Next returns the changes since the previous call. now is the current simulated time.
func (r *Streamer) Next(now clock.Instant) Increment {
	f, sent := &r.Timeline, &r.sent
	p := Increment{Now: now, Timeline: Timeline{
		Seed: f.Seed, Nodes: f.Nodes, Hosts: f.Hosts[len(sent.Hosts):], Partitions: f.Partitions[len(sent.Partitions):],
		Lives: f.Lives[len(sent.Lives):], Metadata: f.Metadata[len(sent.Metadata):], Replicas: f.Replicas[len(sent.Replicas):],
		Disks: f.Disks[len(sent.Disks):], Jobs: f.Jobs[len(sent.Jobs):], Messages: f.Messages[len(sent.Messages):],
		Faults: f.Faults[len(sent.Faults):], Operations: f.Operations[len(sent.Operations):], Lines: f.Lines[len(sent.Lines):],
	}}
	r.openMessages = updateEnded(&p, "messages", f.Messages, len(sent.Messages), r.openMessages, func(m *Message) bool { return m.Until > 0 })
	r.openJobs = updateEnded(&p, "jobs", f.Jobs, len(sent.Jobs), r.openJobs, func(j *Job) bool { return j.Until > 0 })
	r.openOperations = updateEnded(&p, "operations", f.Operations, len(sent.Operations), r.openOperations, func(o *Operation) bool { return o.Until > 0 })
	// If a new response refers to a request that was already sent, send that request again. Answers is the request's
	// index plus one, or 0 if the message is not a response.
	for _, m := range p.Messages {
		if request := m.Answers - 1; request >= 0 && request < len(sent.Messages) {
			p.addUpdate("messages", request, f.Messages[request]) // the response may have set its partitions
		}
	}
	if runEnded := f.Verdict.Verdict != ""; runEnded {
		p.Verdict, p.Run = &f.Verdict, f.Run
		for i := range sent.Operations {
			p.addUpdate("operations", i, f.Operations[i]) // RecordLinearization has set their order
		}
		for i := range sent.Faults {
			p.addUpdate("faults", i, f.Faults[i]) // EndFaults may have shortened them
		}
	}
	r.sent = *f
	return p
}

func (p *Increment) addUpdate(list string, index int, value any) {
	p.Again = append(p.Again, Update{list, index, value})
}

// updateEnded sends again, as updates in p, the entries of list that were open and have now ended. name is
// the list's JSON name, sent its length as of the previous Increment, and open the indexes that were open then.
// It returns the indexes that are open now, old and new.
func updateEnded[T any](p *Increment, name string, list []T, sent int, open []int, hasEnded func(*T) bool) []int {
	stillOpen := open[:0]
	for _, i := range open {
		if hasEnded(&list[i]) {
			p.addUpdate(name, i, list[i])
		} else {
			stillOpen = append(stillOpen, i)
		}
	}
	for i := sent; i < len(list); i++ {
		if !hasEnded(&list[i]) {
			stillOpen = append(stillOpen, i)
		}
	}
	return stillOpen
}
