// Package jsontext parses and prints JSON for the schema formats. Unlike encoding/json it limits
// the nesting, keeps the order of an object's members and keeps numbers as they were written.
package jsontext

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"
)

// CheckDepth fails if text nests arrays and objects more than maxDepth deep. It does not allocate
// and does not check the syntax, so it can guard another parser.
func CheckDepth(text []byte, maxDepth int) error {
	depth, inString := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case c == '"':
			inString = !inString
		case inString && c == '\\':
			i++
		case inString:
		case c == '[' || c == '{':
			depth++
			if depth > maxDepth {
				return fmt.Errorf("JSON is nested more than %d levels deep", maxDepth)
			}
		case c == ']' || c == '}':
			depth--
		}
	}
	return nil
}

// Check fails unless text is one JSON value in UTF-8, nested at most maxDepth deep.
func Check(text []byte, maxDepth int) error {
	if isValid(text, maxDepth) && utf8.Valid(text) {
		return nil
	}
	if err := CheckDepth(text, maxDepth); err != nil {
		return err
	}
	if !utf8.Valid(text) {
		return errors.New("JSON is not valid UTF-8")
	}
	err := json.Unmarshal(text, new(json.RawMessage))
	if syntax, ok := errors.AsType[*json.SyntaxError](err); ok {
		return fmt.Errorf("malformed JSON at byte %d: %w", syntax.Offset, err)
	}
	return fmt.Errorf("malformed JSON: %w", err)
}

// Parse returns the tree of a text that passes Check. A repeated member keeps its first position
// and its last value, as in Java's Jackson.
func Parse(text []byte, maxDepth int) (*Value, error) {
	return new(Scratch).Parse(text, maxDepth) // which has no room, and so allocates every node
}

// parser reads text that is known to be valid, so it skips separators like white space.
type parser struct {
	rest    string
	scratch *Scratch
}

func (p *parser) newValue(v Value) *Value { return &p.scratch.values.clone(v)[0] }

// peek returns the first byte of the next token.
func (p *parser) peek() byte {
	i := 0
	for p.rest[i] == ',' || p.rest[i] == ':' || isSpace(p.rest[i]) {
		i++
	}
	p.rest = p.rest[i:]
	return p.rest[0]
}

func (p *parser) take(n int) string {
	token := p.rest[:n]
	p.rest = p.rest[n:]
	return token
}

func (p *parser) value() *Value {
	switch p.peek() {
	case '{':
		return p.object()
	case '[':
		return p.array()
	}
	kind, text := p.scalar()
	return p.newValue(Value{Kind: kind, Text: text})
}

func (p *parser) scalar() (kind Kind, text string) {
	switch p.rest[0] {
	case '"':
		return String, p.string()
	case 'n':
		return Null, p.take(len("null"))
	case 't':
		return Bool, p.take(len("true"))
	case 'f':
		return Bool, p.take(len("false"))
	}
	end := 1
	for end < len(p.rest) && !isSpace(p.rest[end]) && p.rest[end] != ',' && p.rest[end] != '}' && p.rest[end] != ']' {
		end++
	}
	return Number, p.take(end)
}

func (p *parser) array() *Value {
	items := make([]*Value, 0, 16) // on the stack
	p.take(1)
	for p.peek() != ']' {
		items = append(items, p.value())
	}
	p.take(1)
	return p.newValue(Value{Kind: Array, Items: p.scratch.items.clone(items...)})
}

// searchedMembers is the size up to which searching an object is faster than indexing it.
const searchedMembers = 16

func (p *parser) object() *Value {
	members := make([]Member, 0, searchedMembers) // on the stack
	var positions map[string]int                  // once there are more
	p.take(1)
	for p.peek() != '}' {
		name := p.string()
		value := p.value()
		i, repeated := positions[name]
		if positions == nil {
			i = slices.IndexFunc(members, func(m Member) bool { return m.Name == name })
			repeated = i >= 0
		}
		if repeated {
			members[i].Value = value
			continue
		}
		members = append(members, Member{name, value})
		if positions != nil {
			positions[name] = len(members) - 1
		} else if len(members) > searchedMembers {
			positions = map[string]int{}
			for i, m := range members {
				positions[m.Name] = i
			}
		}
	}
	p.take(1)
	return p.newValue(Value{Kind: Object, Members: p.scratch.members.clone(members...)})
}

func (p *parser) string() string {
	end, escaped := 1, false
	for rest := p.rest; rest[end] != '"'; end++ {
		if rest[end] == '\\' {
			escaped = true
			end++
		}
	}
	content := p.take(end + 1)[1:end]
	if escaped {
		return unescape(content)
	}
	return content
}

func unescape(content string) string {
	text := slices.Grow(make([]byte, 0, 512), len(content)) // on the stack, if short
	for i := 0; i < len(content); i++ {
		switch c := content[i]; {
		case c != '\\':
			text = append(text, c)
		case content[i+1] == 'u':
			r, end, _ := unicodeEscape(content, i)
			text, i = utf8.AppendRune(text, r), end-1
		case content[i+1] == '"':
			text, i = append(text, '"'), i+1
		default:
			text, i = append(text, escapedBytes[strings.IndexByte(escapeLetters, content[i+1])]), i+1
		}
	}
	return string(text)
}

// Unmarshal is like Parse, but returns the values that a json.Decoder with UseNumber does.
func Unmarshal(text []byte, maxDepth int) (any, error) {
	if err := Check(text, maxDepth); err != nil {
		return nil, err
	}
	p := parser{rest: string(text)}
	return p.any(), nil
}

func (p *parser) any() any {
	switch p.peek() {
	case '{':
		object := map[string]any{}
		for p.take(1); p.peek() != '}'; {
			name := p.string()
			object[name] = p.any()
		}
		p.take(1)
		return object
	case '[':
		items := []any{}
		for p.take(1); p.peek() != ']'; {
			items = append(items, p.any())
		}
		p.take(1)
		return items
	}
	switch kind, text := p.scalar(); kind {
	case String:
		return text
	case Number:
		return json.Number(text)
	case Bool:
		return text == "true"
	}
	return nil
}
