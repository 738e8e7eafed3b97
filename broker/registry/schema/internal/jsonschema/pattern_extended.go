package jsonschema

// This file adds lookahead and emoji properties, which pydantic and Zod generate, to Go's regular expressions.

import (
	"cmp"
	"regexp"
	"regexp/syntax"
	"strings"
	"unicode/utf8"
)

// Go parses a lookahead as a group with one of these names.
const positiveGroup, negativeGroup = "pawl_lookahead_is", "pawl_lookahead_not"

var (
	// patternToken matches quoted text, an escape, a character class or the start of a lookahead.
	patternToken = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|` + escapeToken.String() + `|` + classToken + `|\(\?[=!]`)
	escapeToken  = regexp.MustCompile(`\\p\{\w+\}|\\.`)
)

func rewriteToken(token string) string {
	switch {
	case token == "(?=":
		return "(?P<" + positiveGroup + ">"
	case token == "(?!":
		return "(?P<" + negativeGroup + ">"
	case emojiClasses[token] != "":
		return "[" + emojiClasses[token] + "]"
	case strings.HasPrefix(token, "["):
		return escapeToken.ReplaceAllStringFunc(token, func(escape string) string { return cmp.Or(emojiClasses[escape], escape) })
	}
	return token
}

// compileExtended compiles a pattern that Go rejects, if lookahead and emoji are all that it needs and the limit allows.
func (c *patternCache) compileExtended(p *pattern) error {
	if c.extendedSize > maxPatternsSize || strings.Contains(p.text, positiveGroup) || strings.Contains(p.text, negativeGroup) {
		return nil
	}
	text := patternToken.ReplaceAllStringFunc(goSyntax(p.text), rewriteToken)
	if c.extendedSize += parseSize(text); c.extendedSize > maxPatternsSize {
		return nil
	}
	tree, _ := parseGoSyntax(text)
	if tree == nil {
		return nil
	}
	size := programSize(tree)
	if c.extendedSize += size; c.extendedSize > maxPatternsSize {
		return nil
	}
	if err := c.memory.Charge(4<<10 + bytesPerInstruction*(size+parseSize(text))); err != nil {
		return err
	}
	compiled := new(extendedRegexp)
	compiled.add(tree, false)
	p.compiled, p.size = compiled, size+16*len(compiled.programs) // each program has a fixed cost too
	return nil
}

// extendedRegexp is a program for each lookahead, inner ones first, and then one for the whole pattern. In a program,
// capture group n stands for the assertion of program n-1, and group 0 for nothing.
//
// Matching reads the string once, from its end. At each position it finds the instructions from which a program can
// reach its match, so it knows whether a lookahead holds there before it needs to. Like Go's own matching, that
// takes time in proportion to the string's length times the pattern's size.
type extendedRegexp struct {
	programs     []program
	instructions int // of all programs
}

type program struct {
	*syntax.Prog
	isNegated bool
	// byRune and byEmpty list, for each instruction, those that lead to it with and without consuming a rune.
	byRune, byEmpty [][]uint32
	match           uint32 // the final instruction
}

// add compiles an expression after its lookaheads.
func (r *extendedRegexp) add(tree *syntax.Regexp, isNegated bool) {
	r.extractLookaheads(tree)
	prog, _ := syntax.Compile(tree.Simplify()) // never fails
	p := program{Prog: prog, isNegated: isNegated, byRune: make([][]uint32, len(prog.Inst)), byEmpty: make([][]uint32, len(prog.Inst))}
	for pc, inst := range prog.Inst {
		switch inst.Op {
		case syntax.InstFail:
		case syntax.InstMatch:
			p.match = uint32(pc)
		case syntax.InstRune, syntax.InstRune1, syntax.InstRuneAny, syntax.InstRuneAnyNotNL:
			p.byRune[inst.Out] = append(p.byRune[inst.Out], uint32(pc))
		case syntax.InstAlt:
			p.byEmpty[inst.Arg] = append(p.byEmpty[inst.Arg], uint32(pc))
			fallthrough
		default:
			p.byEmpty[inst.Out] = append(p.byEmpty[inst.Out], uint32(pc))
		}
	}
	r.programs = append(r.programs, p)
	r.instructions += len(prog.Inst)
}

// extractLookaheads replaces each lookahead by an empty group that refers to its program.
func (r *extendedRegexp) extractLookaheads(tree *syntax.Regexp) {
	if tree.Name == positiveGroup || tree.Name == negativeGroup {
		r.add(tree.Sub[0], tree.Name == negativeGroup)
		tree.Cap, tree.Sub[0] = len(r.programs), &syntax.Regexp{Op: syntax.OpEmptyMatch}
		return
	}
	tree.Cap = 0
	for _, sub := range tree.Sub {
		r.extractLookaheads(sub)
	}
}

// liveSet has the instructions of a program from which its match can be reached at one position.
type liveSet struct {
	list, spare []uint32
	has         []bool
}

func (l *liveSet) add(pc uint32) {
	if !l.has[pc] {
		l.has[pc], l.list = true, append(l.list, pc)
	}
}

// MatchString reports whether s contains a match.
func (r *extendedRegexp) MatchString(s string) bool {
	sets := make([]liveSet, len(r.programs))
	has, lists := make([]bool, r.instructions), make([]uint32, 2*r.instructions) // the sets share these
	for i, p := range r.programs {
		n := len(p.Inst)
		sets[i] = liveSet{list: lists[:0], spare: lists[n:n], has: has[:n]}
		has, lists = has[n:], lists[2*n:]
	}
	holds := make([]bool, 1+len(r.programs)) // by capture group, at the current position
	holds[0] = true
	for after := rune(-1); ; {
		before, width := utf8.DecodeLastRuneInString(s)
		if width == 0 {
			before = -1
		}
		for i := range r.programs {
			p := &r.programs[i]
			p.stepBack(&sets[i], before, after, holds)
			holds[i+1] = sets[i].has[p.Start] != p.isNegated
		}
		if matches := holds[len(r.programs)]; matches || width == 0 {
			return matches
		}
		s, after = s[:len(s)-width], before
	}
}

// stepBack moves a set to the position between two runes from the position that follows it. A rune of -1 is an end.
func (p *program) stepBack(live *liveSet, before, after rune, holds []bool) {
	later := live.list
	live.list, live.spare = live.spare[:0], later
	clear(live.has)
	live.add(p.match)
	for _, next := range later {
		for _, pc := range p.byRune[next] {
			if p.Inst[pc].MatchRune(after) {
				live.add(pc)
			}
		}
	}
	for i := 0; i < len(live.list); i++ {
		for _, pc := range p.byEmpty[live.list[i]] {
			switch inst := &p.Inst[pc]; {
			case inst.Op == syntax.InstEmptyWidth && !inst.MatchEmptyWidth(before, after):
			case inst.Op == syntax.InstCapture && !holds[inst.Arg/2]:
			default:
				live.add(pc)
			}
		}
	}
}
