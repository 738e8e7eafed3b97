// Package storeclaim tells a cluster from the copies of its data directories, which have the same cluster id and the
// same object store.
//
// The active controller keeps one object in the store, its claim, and replaces it by one with a new key as the
// cluster changes. It first records each key in the metadata's Lineage. A claim that the lineage lacks was therefore
// written by another history of the cluster: a clone, or the original of a restored copy.
//
// The content of a claim is a Catalog, from which another cluster can recover the tiered topics.
package storeclaim

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/objstore"
)

const (
	// Prefix begins the keys of claims.
	Prefix = "claims/"
	// RetiredPrefix begins the keys of the claims of histories that an operator has declared dead.
	RetiredPrefix = "retired/"

	// lineageConfig holds the Lineage. Only the controller can write the configs of metadata.ControllerStaticConfig.
	lineageConfig = "pawl.remote.claims"
	rolledBack    = "rolled-back"
	// recentRuns is how many runs a lineage keeps although their claims are gone, since a write may take effect late.
	recentRuns = 16
)

// A Claim names a claim. Run is random, and changes with the controller's process. Sequence counts within a run.
type Claim struct{ Run, Sequence uint64 }

func (c Claim) String() string { return fmt.Sprintf("%016x-%d", c.Run, c.Sequence) }

// Key returns the claim's key in the store.
func (c Claim) Key() string { return Prefix + c.String() }

func parseClaim(name string) (c Claim, ok bool) {
	run, sequence, _ := strings.Cut(name, "-")
	c.Run, _ = strconv.ParseUint(run, 16, 64)
	c.Sequence, _ = strconv.ParseUint(sequence, 10, 64)
	return c, c.String() == name
}

// List returns the claims below Prefix or RetiredPrefix.
func List(s objstore.Store, prefix string) (claims []Claim, err error) {
	listed, err := objstore.ListAll(s, prefix)
	for _, o := range listed {
		if c, ok := parseClaim(strings.TrimPrefix(o.Key, prefix)); ok {
			claims = append(claims, c)
		}
	}
	return claims, err
}

// A Lineage identifies the claims of one history.
type Lineage struct {
	// Runs has the last claim of each run, oldest first.
	Runs []Claim
	// RolledBack says that another history had replaced this one's claim when this one resumed.
	RolledBack bool
}

// LineageOf returns the lineage in an image.
func LineageOf(image metadata.Image) Lineage {
	text, _ := image.BrokerConfig(metadata.ControllerStaticConfig, lineageConfig)
	return ParseLineage(text)
}

// ParseLineage is the inverse of Lineage.String. It skips what it does not know.
func ParseLineage(text string) (l Lineage) {
	for field := range strings.FieldsSeq(text) {
		if c, ok := parseClaim(field); ok {
			l.Runs = append(l.Runs, c)
		}
		l.RolledBack = l.RolledBack || field == rolledBack
	}
	return l
}

func (l Lineage) String() string {
	var fields []string
	for _, c := range l.Runs {
		fields = append(fields, c.String())
	}
	if l.RolledBack {
		fields = append(fields, rolledBack)
	}
	return strings.Join(fields, " ")
}

// Record returns the record that makes l the cluster's lineage.
func (l Lineage) Record() metadata.Record {
	return &metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: lineageConfig, Value: l.String()}
}

// Current returns the newest claim, or the zero Claim.
func (l Lineage) Current() Claim {
	if len(l.Runs) == 0 {
		return Claim{}
	}
	return l.Runs[len(l.Runs)-1]
}

// Owns reports whether a claim is this history's.
func (l Lineage) Owns(c Claim) bool {
	return slices.ContainsFunc(l.Runs, func(last Claim) bool { return last.Run == c.Run && last.Sequence >= c.Sequence })
}

// Foreign returns those of claims that other histories have written.
func (l Lineage) Foreign(claims []Claim) []Claim {
	return slices.DeleteFunc(slices.Clone(claims), l.Owns)
}

// Next returns the lineage with the next claim of a run. stored are the claims in the store.
func (l Lineage) Next(run uint64, stored []Claim) Lineage {
	next, claim := Lineage{RolledBack: l.RolledBack}, Claim{Run: run, Sequence: 1}
	for i, last := range l.Runs {
		isStored := slices.ContainsFunc(stored, func(c Claim) bool { return c.Run == last.Run })
		if last.Run == run {
			claim.Sequence = last.Sequence + 1
		} else if isStored || i >= len(l.Runs)-recentRuns {
			next.Runs = append(next.Runs, last)
		}
	}
	next.Runs = append(next.Runs, claim)
	return next
}
