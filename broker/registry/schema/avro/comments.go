package avro

import "strings"

// blankComments replaces the comments that Java allows in a schema with spaces. An unterminated
// comment stays, for the JSON parser to reject.
func blankComments(text string) []byte {
	out := []byte(text)
	inString := false
	for i := 0; i < len(text); i++ {
		length := 0
		switch rest := text[i:]; {
		case rest[0] == '"':
			inString = !inString
		case inString && rest[0] == '\\':
			i++
		case inString:
		case strings.HasPrefix(rest, "//"):
			length = strings.IndexAny(rest, "\r\n")
			if length < 0 {
				length = len(rest)
			}
		case strings.HasPrefix(rest, "/*"):
			body, _, terminated := strings.Cut(rest[2:], "*/")
			if !terminated {
				return out
			}
			length = len(body) + len("/**/")
		}
		if length > 0 {
			copy(out[i:], strings.Repeat(" ", length))
			i += length - 1
		}
	}
	return out
}
