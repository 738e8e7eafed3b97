package relay

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
)

// EventKind is what has happened to a process.
type EventKind int

// The relay observes the first three kinds. Its user adds the others.
const (
	Assigned    EventKind = iota // its group has given it an assignment
	Rebalancing                  // it rejoins its group, or its coordinator has rejected it
	Left                         // it is no longer a member
	Stopping                     // it was asked to stop
	Ended
	Printed
)

// Event is something other than a fetch or a write in the life of a process.
type Event struct {
	Client     *Client
	Time       time.Duration
	Kind       EventKind
	Text       string      // follows the name of the client
	Partitions []Partition // of an assignment
}

// Note adds an event.
func (c *Client) Note(kind EventKind, text string) {
	defer c.relay.lock()()
	c.note(Event{Kind: kind, Text: text})
}

// note requires mu. The output has a log of its own, so that it cannot displace the other events.
func (c *Client) note(e Event) {
	if e.Kind == Rebalancing && c.isRejoining {
		return // a rebalance has several requests, and clients retry
	}
	log := &c.relay.output
	if e.Kind != Printed {
		log, c.isRejoining = &c.relay.events, e.Kind == Rebalancing
	}
	e.Client, e.Time = c, c.relay.Now()
	if e.Kind == Ended && c.IsClosed() {
		e.Time = c.end
	}
	*log = append(*log, e)
	if len(*log) > maxHistory {
		*log = (*log)[1:]
	}
}

// noteMembership records a request that leaves a group, or a response that makes a member rejoin. The caller holds mu.
func (c *Client) noteMembership(req *Request) {
	rejoinCodes := []int16{kerr.RebalanceInProgress.Code, kerr.UnknownMemberID.Code, kerr.IllegalGeneration.Code, kerr.FencedMemberEpoch.Code, kerr.FencedInstanceID.Code}
	if req.leaves {
		c.note(Event{Kind: Left, Text: "left its group"})
	} else if !req.IsWrite() && slices.Contains(rejoinCodes, req.ErrorCode) {
		c.note(Event{Kind: Rebalancing, Text: req.Key.Name() + ": " + kerr.TypedErrorForCode(req.ErrorCode).Message})
	}
}

func describeAssignment(assigned []Partition) string {
	if len(assigned) == 0 {
		return "was assigned nothing"
	}
	var names []string
	for _, p := range assigned {
		names = append(names, p.String())
	}
	slices.Sort(names)
	return "was assigned " + strings.Join(names, ", ")
}

func (p Partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Index) }

// Events returns all events but the output, oldest first.
func (r *Relay) Events() []Event {
	defer r.lock()()
	return slices.Clone(r.events)
}

// Output returns the events of the kind Printed, oldest first.
func (r *Relay) Output() []Event {
	defer r.lock()()
	return slices.Clone(r.output)
}

// Holding is a time in which a process had a partition from its group.
type Holding struct {
	Client     *Client
	Start, End time.Duration
}

// Holdings returns the holdings of a partition in the order of their starts.
func (r *Relay) Holdings(p Partition) (holdings []Holding) {
	open := map[*Client]int{} // positions in holdings
	for _, e := range r.Events() {
		position, holds := open[e.Client]
		switch isAssigned := slices.Contains(e.Partitions, p); {
		case isAssigned && !holds:
			open[e.Client], holdings = len(holdings), append(holdings, Holding{e.Client, e.Time, r.Now()})
		case !isAssigned && holds && (e.Kind == Assigned || e.Kind == Left || e.Kind == Ended):
			holdings[position].End = e.Time
			delete(open, e.Client)
		}
	}
	return holdings
}
