// Package jsontext parses and prints JSON for the schema formats. Unlike encoding/json it limits
// the nesting, keeps the order of an object's members and keeps numbers as they were written.
package jsontext

import (
	"encoding/json"
	"errors"
	"fmt"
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
	if err := CheckDepth(text, maxDepth); err != nil {
		return err
	}
	if !utf8.Valid(text) {
		return errors.New("JSON is not valid UTF-8")
	}
	if json.Valid(text) {
		return nil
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
	if err := Check(text, maxDepth); err != nil {
		return nil, err
	}
	p := parser{rest: string(text)}
	return p.value(), nil
}

// parser reads text that is known to be valid, so it skips separators like white space.
type parser struct {
	rest string
}

// peek returns the first byte of the next token.
func (p *parser) peek() byte {
	p.rest = strings.TrimLeft(p.rest, " \t\r\n,:")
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
	case '"':
		return &Value{Kind: String, Text: p.string()}
	case 'n':
		return &Value{Kind: Null, Text: p.take(len("null"))}
	case 't':
		return &Value{Kind: Bool, Text: p.take(len("true"))}
	case 'f':
		return &Value{Kind: Bool, Text: p.take(len("false"))}
	}
	after := strings.TrimLeft(p.rest, "+-.0123456789eE")
	return &Value{Kind: Number, Text: p.take(len(p.rest) - len(after))}
}

func (p *parser) array() *Value {
	v := &Value{Kind: Array}
	p.take(1)
	for p.peek() != ']' {
		v.Items = append(v.Items, p.value())
	}
	p.take(1)
	return v
}

func (p *parser) object() *Value {
	v := &Value{Kind: Object}
	positions := map[string]int{}
	p.take(1)
	for p.peek() != '}' {
		name := p.string()
		value := p.value()
		if i, repeated := positions[name]; repeated {
			v.Members[i].Value = value
			continue
		}
		positions[name] = len(v.Members)
		v.Members = append(v.Members, Member{name, value})
	}
	p.take(1)
	return v
}

func (p *parser) string() string {
	end, escaped := 1, false
	for ; p.rest[end] != '"'; end++ {
		if p.rest[end] == '\\' {
			escaped = true
			end++
		}
	}
	quoted := p.take(end + 1)
	if !escaped {
		return quoted[1:end]
	}
	var s string
	_ = json.Unmarshal([]byte(quoted), &s) // Check has validated it.
	return s
}
