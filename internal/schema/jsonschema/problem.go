package jsonschema

import (
	"fmt"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/internal/schema"
)

const (
	// maxProblems limits the reasons that one comparison reports.
	maxProblems = 20
	// rootPath is the path of the whole value.
	rootPath = "$"
)

// problem is an incompatibility whose path is relative, so that it can be cached with its subschemas.
type problem struct {
	kind, reason string
	path         *pathStep
}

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

// under returns the problems with a step before their paths.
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
