package local

import (
	"reflect"
	"slices"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/assert"
	"github.com/pawlbroker/pawl/storage/job"
)

// A Component lists the events that one part of the table takes. Every field is optional.
type Component struct {
	// Wake runs once the time that NextWake returns has come or, with WakeAlways, whenever the table wakes.
	NextWake   func() clock.Instant
	Wake       func(EventTime, *Output)
	WakeAlways bool
	Background bool // the timer stops when the node drains

	// Done takes the results of all jobs of the types in Jobs. A job with a ticket can use Await instead.
	Jobs []job.Job
	Done ResultFunc

	Configure func(metadata.BrokerConfig, clock.Instant)
	Drain     func(EventTime, *Output) // ends the work that would delay a shutdown
}

// A ResultFunc takes the result of a job.
type ResultFunc func(job.Result, EventTime, *Output)

// Dispatcher passes events to the components in the order of their registration, and drains them in reverse.
type Dispatcher struct {
	Draining bool // the node is shutting down

	components []Component
	timers     []*Component // the components whose timers run
	byType     map[reflect.Type][]ResultFunc
	byTicket   map[job.Ticket]ResultFunc
	lastTicket job.Ticket
}

// Register adds a component.
func (d *Dispatcher) Register(c Component) {
	d.components = append(d.components, c)
	if c.Wake != nil {
		d.timers = append(d.timers, &c)
	}
	for _, j := range c.Jobs {
		kind := reflect.TypeOf(j)
		d.byType[kind] = append(d.byType[kind], c.Done)
	}
}

// NewTicket returns an unused ticket.
func (d *Dispatcher) NewTicket() job.Ticket {
	d.lastTicket++
	return d.lastTicket
}

// Await returns the ticket for a job whose result goes to done. The caller must submit the job, and no Component may
// list its type.
func (d *Dispatcher) Await(done ResultFunc) job.Ticket {
	ticket := d.NewTicket()
	d.byTicket[ticket] = done
	return ticket
}

// TicketOf returns a job's Ticket field, or 0 if it has none.
func TicketOf(j job.Job) job.Ticket {
	if field := reflect.ValueOf(j).FieldByName("Ticket"); field.IsValid() {
		return job.Ticket(field.Uint())
	}
	return 0
}

// Done delivers a result. That of an unlisted job without a ticket, such as a flush, is dropped.
func (d *Dispatcher) Done(res job.Result, at EventTime, out *Output) {
	if listed, ok := d.byType[reflect.TypeOf(res.Job)]; ok {
		for _, done := range listed {
			done(res, at, out)
		}
	} else if ticket := TicketOf(res.Job); ticket != 0 {
		done := d.byTicket[ticket]
		assert.That(done != nil, "partition: job completed twice")
		delete(d.byTicket, ticket)
		done(res, at, out)
	}
}

// NextWake returns the earliest timer, or clock.Never.
func (d *Dispatcher) NextWake() clock.Instant {
	next := clock.Never
	for _, c := range d.timers {
		next = min(next, c.NextWake())
	}
	return next
}

// Wake runs the timers that are due.
func (d *Dispatcher) Wake(at EventTime, out *Output) {
	for _, c := range d.timers {
		if c.WakeAlways || at.Now >= c.NextWake() {
			c.Wake(at, out)
		}
	}
}

// Configure applies the broker's settings.
func (d *Dispatcher) Configure(cfg metadata.BrokerConfig, now clock.Instant) {
	for _, c := range d.components {
		if c.Configure != nil {
			c.Configure(cfg, now)
		}
	}
}

// Drain begins the shutdown. Job results are still delivered.
func (d *Dispatcher) Drain(at EventTime, out *Output) {
	d.Draining = true
	d.timers = slices.DeleteFunc(d.timers, func(c *Component) bool { return c.Background })
	for _, c := range slices.Backward(d.components) {
		if c.Drain != nil {
			c.Drain(at, out)
		}
	}
}
