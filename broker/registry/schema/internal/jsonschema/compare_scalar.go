package jsonschema

import (
	"fmt"
	"math/big"
	"strings"
)

// This file compares the keywords for numbers, strings and counts in a compatibility check. The reader's schema must
// accept every value that the writer's allows, and each check returns the reasons why it may not.
//
// The reader r is one subschema (node). The writer w is a conjunction: a list of subschemas that its values all
// match, as with allOf. A constraint of the reader therefore holds if any one node of w guarantees it.

// numberSteps is what checkNumber spends from the comparison's work budget for each node of the writer. It is the
// cost of arithmetic on the largest numbers that a schema can have.
const numberSteps = 64

// checkNumber returns the reasons why the reader r rejects numbers that the writer w allows.
func (c *comparison) checkNumber(r *node, w conjunction) problems {
	c.spend(numberSteps * len(w))
	var found problems
	found.add(checkBound(r, w, "minimum", lowerBound, func(n *node) bound { return n.minimum }))
	found.add(checkBound(r, w, "maximum", upperBound, func(n *node) bound { return n.maximum }))
	if r.multipleOf == nil {
		return found
	}
	// The writer's numbers must come in steps that are multiples of the reader's. Integers come in steps of 1.
	isMultiple := func(step *big.Rat) bool { return step != nil && new(big.Rat).Quo(step, r.multipleOf).IsInt() }
	onlyIntegers := w.types()&typeFraction == 0
	if w.has(func(n *node) bool { return isMultiple(n.multipleOf) }) || onlyIntegers && isMultiple(big.NewRat(1, 1)) {
		return found
	}
	kind := "MULTIPLE_OF_ADDED"
	if w.has(func(n *node) bool { return n.multipleOf != nil }) {
		kind = "MULTIPLE_OF_CHANGED"
	}
	found.add(problemf(kind, "the reader accepts only multiples of %s, but the writer allows other numbers", decimal(r.multipleOf)))
	return found
}

// checkBound checks that some node of the writer has a bound at least as tight as the reader's. direction is lowerBound
// or upperBound.
func checkBound(r *node, w conjunction, keyword string, direction int, boundOf func(*node) bound) problems {
	limit := boundOf(r)
	if limit.value == nil {
		return nil
	}
	change, writerHas := "ADDED", "none"
	for _, n := range w {
		b := boundOf(n)
		if b.value == nil {
			continue
		}
		// direction is also the result of Cmp if b is the tighter bound. An equal bound suffices too, unless only the
		// reader's is exclusive.
		order := b.value.Cmp(limit.value)
		if order == direction || order == 0 && (b.exclusive || !limit.exclusive) {
			return nil
		}
		change, writerHas = "INCREASED", b.String()
		if direction == upperBound {
			change = "DECREASED"
		}
	}
	kind := strings.ToUpper(keyword) + "_" + change
	if limit.exclusive {
		kind = "EXCLUSIVE_" + kind
	}
	return problemf(kind, "the reader's %s is %s, but the writer has %s", keyword, limit, writerHas)
}

func (b bound) String() string {
	if b.exclusive {
		return decimal(b.value) + " (exclusive)"
	}
	return decimal(b.value)
}

func decimal(number *big.Rat) string {
	digits, _ := number.FloatPrec()
	return clip(number.FloatString(digits), maxQuoteBytes)
}

// checkCounts checks that the writer's range of a count lies within the reader's. noun names the pair of keywords:
// "Length" stands for minLength and maxLength.
func checkCounts(r *node, w conjunction, noun string, rangeOf func(*node) countRange) problems {
	reader, writer := rangeOf(r), w.counts(rangeOf)
	var found problems
	report := func(end, change string, readerCount, writerCount, absent int) {
		writerHas := fmt.Sprint(writerCount)
		if writerCount == absent {
			change, writerHas = "ADDED", "none"
		}
		kind := strings.ToUpper(end+"_"+noun) + "_" + change
		found.add(problemf(kind, "the reader's %s%s is %d, but the writer has %s", end, noun, readerCount, writerHas))
	}
	if reader.min > writer.min {
		report("min", "INCREASED", reader.min, writer.min, anyCount.min)
	}
	if reader.max < writer.max {
		report("max", "DECREASED", reader.max, writer.max, anyCount.max)
	}
	return found
}

// checkString checks the length, pattern and format of strings. Patterns and formats must have the same text, so an
// equivalent or narrower pattern is reported too.
func checkString(r *node, w conjunction) problems {
	found := checkCounts(r, w, "Length", func(n *node) countRange { return n.length })
	found.add(checkSame(r, w, "pattern", func(n *node) string {
		if n.pattern == nil {
			return ""
		}
		return n.pattern.text
	}))
	found.add(checkSame(r, w, "format", func(n *node) string { return n.format }))
	return found
}

// checkSame checks that, if the reader has a keyword, some node of the writer has it with the same text.
func checkSame(r *node, w conjunction, keyword string, textOf func(*node) string) problems {
	text := textOf(r)
	if text == "" {
		return nil
	}
	change, writerHas := "ADDED", "none"
	for _, n := range w {
		if textOf(n) == text {
			return nil
		}
		if textOf(n) != "" {
			change, writerHas = "CHANGED", quote(textOf(n))
		}
	}
	return problemf(strings.ToUpper(keyword)+"_"+change, "the reader's %s is %s, but the writer has %s", keyword, quote(text), writerHas)
}
