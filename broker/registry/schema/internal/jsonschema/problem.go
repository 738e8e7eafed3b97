package jsonschema

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/registry/schema"
)

const (
	// maxProblems limits the reasons that one comparison reports.
	maxProblems = 20
	// rootPath is the path of the whole value.
	rootPath = "$"
)

// problem is one reason why a reader's schema rejects values that a writer's schema allows. Its path is relative to the
// subschemas that were compared, so a cached problem is valid wherever that pair of subschemas occurs.
type problem struct {
	kind, reason string
	path         *pathStep
}

// pathStep is one element of a path into a JSON value, such as ".name" or "[0]". next leads further into the value.
type pathStep struct {
	text string
	next *pathStep
}

type problems []problem

func problemf(kind, format string, args ...any) problems {
	return problems{{kind: kind, reason: fmt.Sprintf(format, args...)}}
}

// add appends the problems that are new, up to maxProblems.
func (ps *problems) add(more problems) {
	for _, p := range more {
		if len(*ps) < maxProblems && !slices.Contains(*ps, p) {
			*ps = append(*ps, p)
		}
	}
}

// under returns a copy of the problems of a property or item, with the step that leads to it prepended to their paths.
func (ps problems) under(step string) problems {
	ps = slices.Clone(ps)
	for i := range ps {
		ps[i].path = &pathStep{step, ps[i].path}
	}
	return ps
}

func propertyStep(name string) string {
	needsQuotes := func(r rune) bool { return r <= ' ' || strings.ContainsRune(`.[]*"`, r) }
	if name == "" || len(name) > maxQuoteBytes || strings.ContainsFunc(name, needsQuotes) {
		return "[" + quote(name) + "]"
	}
	return "." + name
}

func (ps problems) incompatibilities() []schema.Incompatibility {
	var result []schema.Incompatibility
	for _, p := range ps {
		path := []byte(rootPath)
		for step := p.path; step != nil; step = step.next {
			path = append(path, step.text...)
		}
		incompatibility := schema.Incompatibility{Kind: p.kind, Path: clip(string(path), maxMessageBytes), Reason: p.reason}
		if !slices.Contains(result, incompatibility) {
			result = append(result, incompatibility)
		}
	}
	return result
}
