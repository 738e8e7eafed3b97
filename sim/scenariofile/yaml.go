package scenariofile

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"sort"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// value is a part of the file. Its methods keep the file's first mistake in err, and return zero values for a wrong or
// missing part, so that a caller can go on.
type value struct {
	key  string
	line int
	node *yaml.Node // nil if the key is missing
	err  *error
}

var syntaxErrorPrefix = regexp.MustCompile(`^yaml: (line \d+: )?`)

// parseYAML returns the root of a file's only document.
func parseYAML(text []byte) (value, error) {
	text = bytes.ReplaceAll(text, []byte("\u00a0"), []byte(" ")) // text from a web page may have no-break spaces
	documents, err := decode(text)
	switch {
	case err != nil:
		// The library gives no line for some errors, and for others that of the enclosing block. So look for the first
		// line after which the file fails in the same way.
		lines := bytes.SplitAfter(text, []byte("\n"))
		line := sort.Search(len(lines), func(n int) bool {
			_, prefixErr := decode(bytes.Join(lines[:n], nil))
			return prefixErr != nil && prefixErr.Error() == err.Error()
		})
		problem := syntaxErrorPrefix.ReplaceAllString(err.Error(), "")
		return value{}, fmt.Errorf("line %d: invalid YAML: %s, in %.40q", line, problem, bytes.TrimRight(lines[line-1], "\n"))
	case len(documents) == 0:
		return value{}, errors.New("line 1: the file is empty")
	case len(documents) > 1:
		return value{}, fmt.Errorf("line %d: a second document; want one scenario per file", documents[1].Line)
	}
	return value{key: "scenario", line: documents[0].Line, node: documents[0], err: new(error)}, nil
}

// decode returns the roots of the documents that are not empty.
func decode(text []byte) (roots []*yaml.Node, err error) {
	for decoder := yaml.NewDecoder(bytes.NewReader(text)); ; {
		var document yaml.Node
		switch err := decoder.Decode(&document); {
		case errors.Is(err, io.EOF):
			return roots, nil
		case err != nil:
			return nil, err
		case !isNull(document.Content[0]):
			roots = append(roots, document.Content[0])
		}
	}
}

func isNull(n *yaml.Node) bool { return n.ShortTag() == "!!null" }

func (v value) given() bool  { return v.node != nil }
func (v value) failed() bool { return *v.err != nil }

func (v value) fail(format string, args ...any) {
	if !v.failed() {
		*v.err = fmt.Errorf("line %d: %s: %s", v.line, v.key, fmt.Sprintf(format, args...))
	}
}

func (v value) check(err error) {
	if err != nil {
		v.fail("%v", err)
	}
}

// required fails if the key is missing, or has an empty list or mapping.
func (v value) required() value {
	if !v.given() || isNull(v.node) || v.node.Kind != yaml.ScalarNode && len(v.node.Content) == 0 {
		v.fail("missing or empty")
	}
	return v
}

// is reports whether the value can be read as a kind. After a mistake nothing can, which bounds the work on aliases.
func (v value) is(kind yaml.Kind, want string) bool {
	if !v.given() || kind != yaml.ScalarNode && isNull(v.node) {
		return false
	}
	if v.node.Kind != kind {
		v.fail("want %s", want)
	}
	return !v.failed()
}

func (v value) child(key string, line int, n *yaml.Node) value {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	return value{key, line, n, v.err}
}

func (v value) items() (items []value) {
	if v.is(yaml.SequenceNode, "a list") {
		for _, n := range v.node.Content {
			items = append(items, v.child(v.key, n.Line, n))
		}
	}
	return items
}

func (v value) entries() (entries []value) {
	if !v.is(yaml.MappingNode, "key: value pairs") {
		return nil
	}
	lines := map[string]int{}
	for pair := range slices.Chunk(v.node.Content, 2) {
		key := v.child(v.key, pair[0].Line, pair[0])
		name := key.text()
		switch {
		case name == "" || strings.ContainsFunc(name, func(r rune) bool { return r < ' ' }):
			key.fail("invalid key %q", name)
		case lines[name] > 0:
			key.fail("%q is also on line %d", name, lines[name])
		}
		lines[name] = key.line
		entries = append(entries, v.child(name, key.line, pair[1]))
	}
	return entries
}

// fields returns a value for each of the keys, and fails if the mapping has any other.
func (v value) fields(keys ...string) map[string]value {
	fields := map[string]value{}
	for _, key := range keys {
		fields[key] = value{key: key, line: v.line, err: v.err}
	}
	for _, entry := range v.entries() {
		if !slices.Contains(keys, entry.key) {
			entry.fail("unknown key; want one of %s", strings.Join(keys, ", "))
		}
		fields[entry.key] = entry
	}
	return fields
}

func (v value) text() string {
	if !v.is(yaml.ScalarNode, "a single value") {
		return ""
	}
	return v.node.Value
}

func (v value) boolean() bool {
	if v.given() {
		v.check(checkChoice(v.text(), "true", "false"))
	}
	return v.text() == "true"
}

func (v value) number(least, most int) int {
	if !v.given() {
		return 0
	}
	n, err := parseNumber(v.text(), least, most)
	v.check(err)
	return n
}

func (v value) duration(least, most time.Duration) time.Duration {
	d, err := time.ParseDuration(v.text())
	if v.given() && (err != nil || d < least || d > most) {
		v.fail("got %q, want a duration from %v to %v", v.text(), least, most)
	}
	return d
}
