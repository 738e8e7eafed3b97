package schemaclient

// This file decides what the clients do.

import (
	"math/rand/v2"

	"github.com/pawlbroker/pawl/sim/internal/checker/schemas"
)

// maxUnresolved is the number of writes with an unknown outcome at which clients only read. Each one multiplies the
// orders that the checker may have to try.
const maxUnresolved = 8

// subjects are few, so that clients conflict.
var subjects = []string{schemas.BaseSubject, "orders", "payments"}

var levels = []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}

func pick[T any](rng *rand.Rand, values ...T) T { return values[rng.IntN(len(values))] }

// Draw returns a random operation.
func (w *Workload) Draw(rng *rand.Rand) schemas.Operation {
	op := schemas.Operation{Subject: pick(rng, subjects...)}
	const firstRead = 16
	roll := rng.IntN(20)
	if w.History.Unresolved() >= maxUnresolved {
		roll = max(roll, firstRead+roll%4)
	}
	switch {
	case roll < 10:
		op.Kind, op.Schema = schemas.Register, w.drawSchema(rng, op.Subject)
	case roll < 13:
		op.Kind, op.Version, op.Permanent = schemas.DeleteVersion, w.drawVersion(rng, op.Subject), rng.IntN(4) == 0
	case roll < 15:
		op.Kind, op.Permanent = schemas.DeleteSubject, rng.IntN(4) == 0
	case roll < firstRead:
		op.Kind, op.Subject, op.Level = schemas.SetLevel, pick(rng, op.Subject, ""), pick(rng, levels...)
	case roll < 18:
		op.Kind, op.ID = schemas.ReadID, max(1, w.highestID+1-rng.Int32N(4))
	case roll < 19:
		op.Kind, op.Version = schemas.ReadVersion, pick(rng, schemas.Latest, w.drawVersion(rng, op.Subject))
	default:
		op.Kind = schemas.ReadSubject
	}
	return op
}

func (w *Workload) drawSchema(rng *rand.Rand, subject string) schemas.Schema {
	if subject == schemas.BaseSubject {
		return schemas.Schema{Variant: rng.IntN(4)}
	}
	s := schemas.Schema{Type: pick(rng, "int", "int", "long", "string"), Required: rng.IntN(4) == 0, Variant: rng.IntN(2)}
	if rng.IntN(3) == 0 {
		s.BaseVersion = w.drawVersion(rng, schemas.BaseSubject)
	}
	return s
}

// drawVersion returns a version that probably exists.
func (w *Workload) drawVersion(rng *rand.Rand, subject string) int32 {
	return max(1, w.lastVersion[subject]-pick[int32](rng, 0, 0, 1, 2))
}

// Act performs an operation, and sometimes the one that a user would follow it with.
func (c *Client) Act(op schemas.Operation, rng *rand.Rand) {
	c.rng = rng
	result, err := c.Do(op)
	isSoftDelete := (op.Kind == schemas.DeleteVersion || op.Kind == schemas.DeleteSubject) && !op.Permanent
	switch {
	case rng.IntN(3) == 0:
	case err != nil && op.Kind == schemas.Register && c.load.History.Unresolved() < maxUnresolved:
		c.Do(op)
	case err != nil || result.Code != 0:
	case op.Kind == schemas.Register:
		c.Do(schemas.Operation{Kind: schemas.ReadID, ID: result.ID})
	case isSoftDelete:
		op.Permanent = true
		c.Do(op)
	}
}
