package jsonschema

import (
	"regexp"
	"strconv"
	"strings"
	"unicode/utf16"
)

// This file rewrites what ECMAScript's regular expressions spell differently from Go's, or mean differently.

// The contents of character classes for ECMAScript's \s and \S. Each begins and ends with an escape for a class, so that
// an adjacent hyphen forms no range.
const (
	spaceClass    = "\\s\\v\u00a0\u1680\u2000-\u200a\u2028\u2029\u202f\u205f\u3000\ufeff\\s"
	nonSpaceClass = "\\d\\x00-\\x08\\x0e-\\x1f!-\u009f\u00a1-\u167f\u1681-\u1fff\u200b-\u2027\u202a-\u202e\u2030-\u205e\u2060-\u2fff" +
		"\u3001-\ufefe\uff00-\U0010ffff\\d"
)

var (
	// escapeSequence takes a pair of surrogates as one escape.
	escapeSequence = regexp.MustCompile(`\\u(?i:d[89ab][0-9a-f]{2})\\u(?i:d[c-f][0-9a-f]{2})|\\u[0-9a-fA-F]{4}|\\u\{[0-9a-fA-F]{1,6}\}|\\.`)
	// dialectToken matches quoted text, an escape or a character class. Its first group is ECMAScript's [^], for any
	// character, with the text up to the next bracket. Where that bracket is a closing one, as in [^]a] and [^][], only
	// Go's reading makes sense, in which the first ] is a member. A class need not be closed, or each of many
	// opening brackets would cost a search to the end.
	dialectToken = regexp.MustCompile(`(?s)(\[\^\])(?:\\.|[^\[\]\\])*(?:$|\[[^\]])|\\Q.*?(?:\\E|$)|` + escapeSequence.String() + `|` + classToken + `?`)
)

// classToken matches a character class as Go reads it.
const classToken = `\[\^?\]?(?:\[:\^?[a-z]+:\]|\\.|[^\]\\])*\]`

// goSyntax returns the pattern in Go's dialect. One with the flag (?i) is not ECMAScript, and keeps Go's \s.
func goSyntax(text string) string {
	keepsSpaces := ignoreCaseFlag.MatchString(text)
	var out strings.Builder
	for {
		at := dialectToken.FindStringSubmatchIndex(text)
		if at == nil {
			return out.String() + text
		}
		out.WriteString(text[:at[0]])
		token, end := text[at[0]:at[1]], at[1]
		switch {
		case at[2] >= 0:
			token, end = `(?s:.)`, at[3]
		case strings.HasPrefix(token, `\Q`):
		case token == `\s` && !keepsSpaces:
			token = "[" + spaceClass + "]"
		case token == `\S` && !keepsSpaces:
			token = "[^" + spaceClass + "]"
		default:
			token = escapeSequence.ReplaceAllStringFunc(token, func(escape string) string { return goEscape(escape, keepsSpaces) })
		}
		out.WriteString(token)
		text = text[end:]
	}
}

// goEscape rewrites an escape as it is needed inside a class. For example, \u00e9 becomes \x{00e9}.
func goEscape(escape string, keepsSpaces bool) string {
	switch {
	case escape == `\s` && !keepsSpaces:
		return spaceClass
	case escape == `\S` && !keepsSpaces:
		return nonSpaceClass
	case strings.HasPrefix(escape, `\u{`):
		return `\x` + escape[2:]
	case len(escape) == len(`\u0000`):
		return `\x{` + escape[2:] + `}`
	case len(escape) == len(`\ud83d\ude00`):
		high, _ := strconv.ParseUint(escape[2:6], 16, 16) // escapeSequence has checked both
		low, _ := strconv.ParseUint(escape[8:], 16, 16)
		return string(utf16.DecodeRune(rune(high), rune(low)))
	}
	return escape
}
