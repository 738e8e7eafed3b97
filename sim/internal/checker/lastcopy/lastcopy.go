// Package lastcopy checks that pawl never removes the last copy of an acknowledged record unless it was asked to, and
// reports the records that it keeps but does not serve.
//
// It assumes nothing about offsets, epochs or histories, so it holds beyond the fault model. Every record has a unique
// value, and a copy is any log or object in which that value occurs.
package lastcopy

import (
	"bytes"
	"fmt"
	"strconv"
)

// The names of the checks.
const (
	CheckKept     = "the last copy is kept"
	CheckReported = "unserved records are reported"
)

// ID identifies a record. Later records have greater ids.
type ID int

// Copies maps each record to one place that has it.
type Copies map[ID]string

const valuePrefix = "<record "

// Value returns the value with which the record must be produced, without compression.
func (id ID) Value() []byte { return fmt.Appendf(nil, "%s%d>", valuePrefix, id) }

// Scan adds the records whose values occur in data.
func (c Copies) Scan(place string, data []byte) {
	for _, rest := range bytes.Split(data, []byte(valuePrefix))[1:] {
		digits, _, closed := bytes.Cut(rest, []byte(">"))
		if id, err := strconv.Atoi(string(digits)); closed && err == nil {
			c[ID(id)] = place
		}
	}
}

// Has reports whether there is a copy of a record.
func (c Copies) Has(id ID) bool { return c[id] != "" }

type entry struct {
	topic, key string
	// protected says that the record is acknowledged, and neither given up nor destroyed by the operator.
	protected bool
	lastSeen  string // a place
}

// Checker tracks the records of one cluster.
type Checker struct {
	Violate func(check, format string, args ...any)
	records []entry // by ID
}

// Add returns the id of a record that is about to be produced. A key that is not empty lets compaction remove the
// topic's earlier records with that key.
func (c *Checker) Add(topic, key string) ID {
	if key != "" {
		c.Release(topic, func(id ID) bool { return c.records[id].key == key })
	}
	c.records = append(c.records, entry{topic: topic, key: key, lastSeen: "the leader"})
	return ID(len(c.records) - 1)
}

// Acknowledged protects a record.
func (c *Checker) Acknowledged(id ID) { c.records[id].protected = true }

// Protected lists the protected records of a topic that match, in order.
func (c *Checker) Protected(topic string, match func(ID) bool) (ids []ID) {
	for i, r := range c.records {
		if r.protected && r.topic == topic && match(ID(i)) {
			ids = append(ids, ID(i))
		}
	}
	return ids
}

// Release allows pawl to remove the records of a topic that match.
func (c *Checker) Release(topic string, match func(ID) bool) {
	for _, id := range c.Protected(topic, match) {
		c.records[id].protected = false
	}
}

// Check requires a copy of every protected record. Only the operator can bring a lost record back, so a call before each
// change of the disks or the store, and one at the end, cover the whole run.
func (c *Checker) Check(copies Copies) {
	for i := range c.records {
		r := &c.records[i]
		if r.protected && !copies.Has(ID(i)) {
			lost := c.Protected(r.topic, func(id ID) bool { return !copies.Has(id) })
			c.Violate(CheckKept, "records are gone: %v of topic %s; the first was last seen in %s", lost, r.topic, r.lastSeen)
			return
		}
		r.lastSeen = copies[ID(i)]
	}
}

// Destroyed releases the records of which the operator has just removed the last copy.
func (c *Checker) Destroyed(remaining Copies) {
	for i := range c.records {
		r := &c.records[i]
		r.protected, r.lastSeen = r.protected && remaining.Has(ID(i)), remaining[ID(i)]
	}
}

// CheckServed is called for a topic about which health reports nothing. A consumer must then have received every
// protected record, and no error.
func (c *Checker) CheckServed(topic string, served Copies, err error) {
	if err != nil {
		c.Violate(CheckReported, "health is silent about a topic that cannot be read: %s: %v", topic, err)
	} else if ids := c.Protected(topic, func(id ID) bool { return !served.Has(id) }); len(ids) > 0 {
		c.Violate(CheckReported, "health is silent about records that are not served: %v of topic %s; the first is in %s", ids, topic, c.records[ids[0]].lastSeen)
	}
}
