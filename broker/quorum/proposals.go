package quorum

import "github.com/pawlbroker/pawl/internal/assert"

// proposals matches this process's proposals with their outcomes. The proposals of a term
// commit in order, and none commits after an entry of a later term.
type proposals struct {
	pending    []proposal // by term, then in order of proposal
	lastTicket Ticket     // the last id given to a caller, by which it recognizes the outcome
}

// proposal is an entry that this process has proposed and whose outcome is open.
type proposal struct {
	term     Term
	ticket   Ticket // 0 for a change that the quorum proposed by itself
	isChange bool
}

func (p *proposals) nextTicket() Ticket {
	p.lastTicket++
	return p.lastTicket
}

func (p *proposals) add(next proposal) { p.pending = append(p.pending, next) }

// dropBefore removes the proposals of the terms before term, and appends their tickets to tickets.
func (p *proposals) dropBefore(term Term, tickets []Ticket) []Ticket {
	for len(p.pending) > 0 && p.pending[0].term < term {
		if t := p.pending[0].ticket; t != 0 {
			tickets = append(tickets, t)
		}
		p.pending = p.pending[1:]
	}
	return tickets
}

// complete removes the proposal of a committed entry and returns its ticket, or returns 0 if
// another process proposed the entry. The proposals of earlier terms must have been dropped.
func (p *proposals) complete(term Term, isChange bool) Ticket {
	if len(p.pending) == 0 || p.pending[0].term != term {
		return 0
	}
	done := p.pending[0]
	// Raft replaces a membership change that it rejects with an empty normal entry.
	assert.That(done.isChange == isChange, "quorum: raft rejected a membership change")
	p.pending = p.pending[1:]
	return done.ticket
}
