package jsontext

// Counts are upper bounds of what a JSON text contains.
type Counts struct {
	Bytes   int
	Values  int // of all kinds; an empty array or object counts twice
	Objects int
	Members int
}

// Count does not allocate and does not check the syntax, so it can estimate the memory of a parser.
func Count(text []byte) Counts {
	counts, inString := Counts{Bytes: len(text), Values: 1}, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case inString:
		case c == '{':
			counts.Objects++
			counts.Values++
		case c == '[' || c == ',':
			counts.Values++
		case c == ':':
			counts.Members++
		}
	}
	return counts
}

// TreeBytes bounds the memory that Parse takes for the text.
func (c Counts) TreeBytes() int {
	return 4*c.Bytes + 104*c.Values + 96*c.Members
}
