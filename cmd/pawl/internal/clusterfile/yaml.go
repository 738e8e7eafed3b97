package clusterfile

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"regexp"
	"slices"
	"sort"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"
)

// maxVisits bounds the work that aliases can multiply.
const maxVisits = 2_000_000

// document returns the root of a file's only YAML document.
func document(text []byte) (*yaml.Node, error) {
	roots, err := decode(text)
	switch {
	case err != nil:
		return nil, locate(text, err)
	case len(roots) == 0:
		return nil, errors.New("the file is empty: start from the output of pawl cluster export")
	case len(roots) > 1:
		return nil, fmt.Errorf("line %d: want one YAML document, but a second begins", roots[1].Line)
	}
	return roots[0], nil
}

func decode(text []byte) (roots []*yaml.Node, err error) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	for {
		var doc yaml.Node
		if err := decoder.Decode(&doc); errors.Is(err, io.EOF) {
			return roots, nil
		} else if err != nil {
			return nil, err
		}
		if root := doc.Content[0]; root.Tag != "!!null" {
			roots = append(roots, root)
		}
	}
}

// errorNoise matches the library's prefix, and the name of an anchor, which may be a password that begins with '*'.
var errorNoise = regexp.MustCompile(`^yaml: (line \d+: )?| '.*' referenced`)

// locate names the first line with which the text has a syntax error. The library names no line for some errors, and
// the start of the enclosing block for others.
func locate(text []byte, err error) error {
	lines := bytes.SplitAfter(text, []byte("\n"))
	i := sort.Search(len(lines)-1, func(i int) bool {
		_, partial := decode(bytes.Join(lines[:i+1], nil))
		return partial != nil && partial.Error() == err.Error()
	})
	message := errorNoise.ReplaceAllString(err.Error(), "")
	if bytes.Contains(lines[i], []byte("\t")) {
		message += ": indent with spaces, not tabs"
	} else if bytes.Contains(lines[i], []byte(" *")) {
		message += ": quote a value that begins with *"
	}
	return fmt.Errorf("line %d: %s", i+1, message)
}

// parser reads YAML nodes. It keeps the first error, after which every node appears empty. Errors quote no value, which
// may be a misplaced secret.
type parser struct {
	err    error
	visits int
}

func (p *parser) fail(n *yaml.Node, format string, args ...any) {
	if p.err == nil {
		p.err = fmt.Errorf("line %d: %s", n.Line, fmt.Sprintf(format, args...))
	}
}

func (p *parser) expect(n *yaml.Node, kind yaml.Kind, want string) *yaml.Node {
	target := cmp.Or(n.Alias, n)
	p.visits += 1 + len(target.Content)
	switch {
	case p.visits > maxVisits:
		p.fail(n, "the file expands to more than %d values", maxVisits)
	case target.Kind != kind && strings.Contains(target.Value, "\u00a0"):
		p.fail(n, "replace the non-breaking space with a space")
	case target.Kind != kind || target.Tag == "!!null":
		p.fail(n, "want %s", want)
	case target.Style&yaml.TaggedStyle != 0 && !strings.HasPrefix(target.Tag, "!!"):
		p.fail(n, "custom YAML tags are not supported")
	}
	if p.err != nil {
		return &yaml.Node{}
	}
	return target
}

func (p *parser) text(n *yaml.Node) (text string) {
	n = p.expect(n, yaml.ScalarNode, "a single value")
	if p.err == nil && (n.Decode(&text) != nil || len(text) > math.MaxInt16) {
		p.fail(n, "want text of at most %d bytes", math.MaxInt16)
	}
	return text
}

func (p *parser) name(n *yaml.Node) string {
	name := p.text(n)
	if name == "" {
		p.fail(n, "the name is empty")
	}
	return name
}

func (p *parser) integer(n *yaml.Node, least, most int) int {
	i, err := strconv.Atoi(p.text(n))
	if err != nil || i < least || i > most {
		p.fail(n, "want an integer from %d to %d", least, most)
	}
	return i
}

func (p *parser) list(n *yaml.Node) []*yaml.Node {
	return p.expect(n, yaml.SequenceNode, "a list, or [] for none").Content
}

// oneOrMany accepts a single item in place of a list.
func (p *parser) oneOrMany(n *yaml.Node) []*yaml.Node {
	if cmp.Or(n.Alias, n).Kind == yaml.SequenceNode {
		return p.list(n)
	}
	return []*yaml.Node{n}
}

type field struct {
	name       string
	key, value *yaml.Node
}

// fields returns the entries of a mapping. If known names are given, it rejects others.
func (p *parser) fields(n *yaml.Node, known ...string) (fields []field) {
	found := map[string]bool{}
	// A mapping's own entries precede those that it merges with "<<".
	for pending := []*yaml.Node{n}; len(pending) > 0; {
		mapping := p.expect(pending[len(pending)-1], yaml.MappingNode, `"key: value" entries, or {} for none`)
		pending = pending[:len(pending)-1]
		lines := map[string]int{}
		for pair := range slices.Chunk(mapping.Content, 2) {
			f := field{p.name(pair[0]), pair[0], pair[1]}
			switch {
			case has(lines, f.name):
				p.fail(f.key, "%q repeats line %d", f.name, lines[f.name])
			case f.key.Tag == "!!merge":
				for _, merged := range slices.Backward(p.oneOrMany(f.value)) {
					pending = append(pending, merged)
				}
			case f.value.Tag == "!!null" && mapping.Style&yaml.FlowStyle != 0: // not quoted: {password:secret} is such a key
				p.fail(f.key, "a key has no value: within { }, write a space after each colon, and several values as [a, b]")
			case f.value.Tag == "!!null":
				p.fail(f.key, "the key has no value: write {} or [] for none")
			case known != nil && !slices.Contains(known, f.name):
				p.fail(f.key, "unknown key %q: want one of %s", f.name, strings.Join(known, ", "))
			case !found[f.name]:
				fields = append(fields, f)
			}
			lines[f.name], found[f.name] = f.key.Line, true
		}
	}
	return fields
}
