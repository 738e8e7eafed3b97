package jsonschema

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// This file compiles the regular expressions of a schema for the validation library, santhosh-tekuri/jsonschema. JSON
// Schema uses ECMAScript's dialect, of which Go supports only a part. Schemas come from clients, so the cost of
// parsing, compiling and matching a pattern is estimated before the work is done.

const (
	maxPatternBytes = 4096
	// maxPatternsSize limits the sum of the sizes of a schema's distinct patterns.
	maxPatternsSize = 200_000
	// bytesPerInstruction is the charge for compiling.
	bytesPerInstruction = 400
)

// pattern is a regular expression of a schema. It implements the library's Regexp.
type pattern struct {
	text string
	// compiled is a regexp.Regexp, or an extendedRegexp. It is nil if the expression needs something that both lack,
	// such as lookbehind or backreferences. The pattern can then be compared as text, but not evaluated.
	compiled interface{ MatchString(string) bool }
	// size estimates the instructions of the compiled expression.
	size int
	// prefix starts every string that matches.
	prefix string
}

func (p *pattern) String() string { return p.text }

func (p *pattern) MatchString(s string) bool {
	return p.compiled != nil && p.compiled.MatchString(s)
}

// matchCost estimates the work of matching s, which grows with its length times the pattern's size. The unit is the
// step, in which meter (validate.go) bounds the work of a validation.
func (p *pattern) matchCost(s string) int {
	return 2 + (1+len(s))*(16+p.size)/16
}

// excludes reports whether the prefixes show that no string matches both patterns.
func (p *pattern) excludes(other *pattern) bool {
	return !strings.HasPrefix(p.prefix, other.prefix) && !strings.HasPrefix(other.prefix, p.prefix)
}

// patternCache compiles the patterns of one schema.
type patternCache struct {
	byText    map[string]*pattern
	totalSize int
	// extendedSize is the share of compileExtended. It has its own limit, so that no such pattern invalidates a stored schema.
	extendedSize int
	memory       *memory.Allowance
}

var errPatternsTooLarge = fmt.Errorf("the schema's patterns need more than %d instructions", maxPatternsSize)

func (c *patternCache) compile(text string) (*pattern, error) {
	if p, ok := c.byText[text]; ok {
		return p, nil
	}
	c.totalSize += parseSize(text)
	if c.totalSize > maxPatternsSize {
		return nil, errPatternsTooLarge
	}
	tree, err := parsePattern(text)
	if err != nil {
		return nil, err
	}
	p := &pattern{text: text}
	if tree == nil {
		if err := c.compileExtended(p); err != nil {
			return nil, err
		}
	} else {
		p.size, p.prefix = programSize(tree), anchoredPrefix(tree)
		c.totalSize += p.size
		if c.totalSize > maxPatternsSize {
			return nil, errPatternsTooLarge
		}
		if err := c.memory.Charge(4<<10 + bytesPerInstruction*(p.size+parseSize(text))); err != nil {
			return nil, err
		}
		// The empty group prevents a one-pass program, in which each instruction has a copy of the characters that can
		// come next. That takes megabytes for ^\pL{900}$.
		p.compiled, err = regexp.Compile("()" + goSyntax(text))
		if err != nil {
			return nil, err
		}
	}
	c.byText[text] = p
	return p, nil
}

// parsePattern fails for what is malformed in every dialect. It returns no tree and no error for
// what only Go does not support.
func parsePattern(text string) (*syntax.Regexp, error) {
	if len(text) > maxPatternBytes {
		return nil, fmt.Errorf("a pattern has %d bytes, and the limit is %d", len(text), maxPatternBytes)
	}
	return parseGoSyntax(goSyntax(text))
}

func parseGoSyntax(text string) (*syntax.Regexp, error) {
	if ignoreCaseFlag.MatchString(text) && beyondASCII.MatchString(text) {
		return nil, nil // Go would fold the case of each character of a range, which takes milliseconds.
	}
	tree, err := syntax.Parse(text, syntax.Perl)
	if syntaxErr, ok := errors.AsType[*syntax.Error](err); ok {
		switch syntaxErr.Code {
		case syntax.ErrInvalidPerlOp, syntax.ErrInvalidNamedCapture, syntax.ErrInvalidEscape, syntax.ErrInvalidCharRange,
			syntax.ErrInvalidRepeatOp, syntax.ErrInvalidRepeatSize, syntax.ErrLarge, syntax.ErrNestingDepth:
			return nil, nil
		}
	}
	return tree, err
}

var (
	ignoreCaseFlag = regexp.MustCompile(`\(\?[msU]*i`)
	beyondASCII    = regexp.MustCompile(`[^\x00-\x7f]|\\x\{`)
)

// parseSize is the cost of parsing a pattern, in which a Unicode class expands to hundreds of ranges.
func parseSize(text string) int {
	return len(text) + 100*(strings.Count(text, `\p`)+strings.Count(text, `\P`))
}

// programSize estimates the instructions to which an expression compiles. A counted repetition copies its operand.
func programSize(tree *syntax.Regexp) int {
	size := 1 + len(tree.Rune)
	if tree.Op == syntax.OpCharClass {
		size = 1 + len(tree.Rune)/64
	}
	for _, sub := range tree.Sub {
		size += programSize(sub)
	}
	if tree.Op == syntax.OpRepeat {
		size *= max(1, tree.Min, tree.Max)
	}
	return size
}

// anchoredPrefix returns the case-sensitive literal after a leading ^, such as "id_" for ^id_[0-9]+, or "".
func anchoredPrefix(tree *syntax.Regexp) string {
	if tree.Op != syntax.OpConcat || len(tree.Sub) < 2 || tree.Sub[0].Op != syntax.OpBeginText {
		return ""
	}
	literal := tree.Sub[1]
	if literal.Op != syntax.OpLiteral || literal.Flags&syntax.FoldCase != 0 {
		return ""
	}
	return string(literal.Rune)
}

// validateRegexFormat implements "format": "regex" without compiling the value.
func validateRegexFormat(value any) error {
	text, ok := value.(string)
	if !ok {
		return nil
	}
	_, err := parsePattern(text)
	return err
}
