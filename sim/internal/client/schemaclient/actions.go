package schemaclient

// This file draws the random operations of the simulated schema registry clients.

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
	const firstRead = 16 // lower rolls are writes, and the four from here on are reads
	roll := rng.IntN(20)
	if w.History.Unresolved() >= maxUnresolved {
		// Turn a write into one of the reads. The roll of a read stays the same.
		roll = max(roll, firstRead+roll%4)
	}
	switch {
	case roll < 10:
		op.Kind, op.Schema = schemas.Register, w.drawSchema(rng, op.Subject)
	case roll < 13:
		op.Kind = schemas.DeleteVersion
		op.Version = w.drawVersion(rng, op.Subject)
		op.Permanent = rng.IntN(4) == 0
	case roll < 15:
		op.Kind, op.Permanent = schemas.DeleteSubject, rng.IntN(4) == 0
	case roll < firstRead:
		op.Kind = schemas.SetLevel
		op.Subject = pick(rng, op.Subject, "") // "" sets the global level
		op.Level = pick(rng, levels...)
	case roll < 18:
		op.Kind, op.ID = schemas.ReadID, max(1, w.highestID+1-rng.Int32N(4)) // a recent id, or the next
	case roll < 19:
		op.Kind, op.Version = schemas.ReadVersion, pick(rng, schemas.Latest, w.drawVersion(rng, op.Subject))
	default:
		op.Kind = schemas.ReadSubject
	}
	return op
}

// drawSchema returns a schema to register under subject. Type and Required affect its compatibility with other schemas,
// whereas Variant only makes it distinct. It may reference a version of BaseSubject, whose own schemas differ only in
// Variant.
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

// Act performs an operation, and sometimes the one that a user would follow it with: the retry of a failed
// registration, a read of the registered id, or a permanent deletion after a soft one.
func (c *Client) Act(op schemas.Operation) {
	result, err := c.Do(op)
	if c.Rand.IntN(3) == 0 {
		return
	}
	isSoftDelete := (op.Kind == schemas.DeleteVersion || op.Kind == schemas.DeleteSubject) && !op.Permanent
	switch {
	case err != nil && op.Kind == schemas.Register && c.load.History.Unresolved() < maxUnresolved:
		c.Do(op)
	case err != nil || result.Code != 0: // nothing follows other failures
	case op.Kind == schemas.Register:
		c.Do(schemas.Operation{Kind: schemas.ReadID, ID: result.ID})
	case isSoftDelete:
		op.Permanent = true
		c.Do(op)
	}
}
