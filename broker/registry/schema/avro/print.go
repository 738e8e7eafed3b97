package avro

import (
	"slices"
	"strconv"

	"github.com/pawlbroker/pawl/broker/registry/schema/jsontext"
)

// format prints a schema like Java's Schema.toString: without white space, with the attributes in
// a fixed order, and with each named type defined at its first use. Imported types stay names.
// The normalized form also sorts properties, aliases and the members of JSON values.
func format(root *node, normalized bool) []byte {
	p := printer{sorted: normalized, defined: map[*node]bool{}}
	p.printType(root, "")
	return p.out
}

// outline prints a named type without docs, aliases and the definitions of nested types. The parser accepts two
// definitions of one name if their outlines are equal.
func outline(n *node) []byte {
	p := printer{sorted: true, outline: true}
	p.printDefinition(n, "")
	return p.out
}

// printer writes a schema as JSON. The parameter space of its methods is the enclosing namespace.
type printer struct {
	out     []byte
	sorted  bool
	defined map[*node]bool // the named types whose definitions have been printed
	// outline omits docs, aliases and the definitions of nested types.
	outline bool
}

func (p *printer) write(text string) {
	p.out = append(p.out, text...)
}

func (p *printer) quote(text string) {
	p.out = jsontext.AppendString(p.out, text)
}

// key starts a member that is not the first of its object.
func (p *printer) key(name string) {
	p.write(",")
	p.quote(name)
	p.write(":")
}

// printList prints items between brackets.
func printList[T any](p *printer, open, end string, items []T, printItem func(T)) {
	p.write(open)
	for i, item := range items {
		if i > 0 {
			p.write(",")
		}
		printItem(item)
	}
	p.write(end)
}

func (p *printer) printType(n *node, space string) {
	switch {
	case n.kind == kindUnion:
		printList(p, "[", "]", n.branches, func(branch *node) { p.printType(branch, space) })
	case n.kind.named() && (p.outline || n.imported || p.defined[n]):
		p.quote(abbreviate(n.name, space))
	case n.kind.named():
		p.defined[n] = true
		p.printDefinition(n, space)
	case n.kind.primitive() && len(n.properties) == 0:
		p.quote(n.kind.String())
	default:
		p.write(`{"type":`)
		p.quote(n.kind.String())
		switch n.kind {
		case kindArray:
			p.key("items")
			p.printType(n.element, space)
		case kindMap:
			p.key("values")
			p.printType(n.element, space)
		}
		p.printProperties(n.properties)
		p.write("}")
	}
}

// abbreviate returns how a name is written inside a namespace.
func abbreviate(n name, space string) string {
	if n.space == space && !slices.Contains(kindNames, n.simple) {
		return n.simple
	}
	return n.String()
}

func (p *printer) printDefinition(n *node, space string) {
	p.write(`{"type":`)
	if n.isError {
		p.quote("error")
	} else {
		p.quote(n.kind.String())
	}
	p.key("name")
	p.quote(n.name.simple)
	if n.name.space != space {
		p.key("namespace")
		p.quote(n.name.space)
	}
	p.printDoc(n.doc)
	switch n.kind {
	case kindRecord:
		p.key("fields")
		printList(p, "[", "]", n.fields, func(f *field) { p.printField(f, n.name.space) })
	case kindEnum:
		p.key("symbols")
		printList(p, "[", "]", n.symbols, p.quote)
		p.printOptional("default", n.defaultSymbol)
	case kindFixed:
		p.key("size")
		p.write(strconv.Itoa(n.sizeBytes))
	}
	p.printProperties(n.properties)
	var aliases []string
	for _, alias := range n.aliases {
		if alias.space == "" {
			alias.space = n.name.space // Java does not print the dot of ".Name".
		}
		aliases = append(aliases, abbreviate(alias, n.name.space))
	}
	p.printAliases(distinct(aliases))
	p.write("}")
}

func (p *printer) printField(f *field, space string) {
	p.write(`{"name":`)
	p.quote(f.name)
	p.key("type")
	p.printType(f.typ, space)
	p.printDoc(f.doc)
	p.printOptional("default", f.defaultValue)
	if f.order != "" {
		p.key("order")
		p.quote(f.order)
	}
	p.printAliases(f.aliases)
	p.printProperties(f.properties)
	p.write("}")
}

func (p *printer) printDoc(doc *jsontext.Value) {
	if !p.outline {
		p.printOptional("doc", doc)
	}
}

func (p *printer) printAliases(aliases []string) {
	if len(aliases) == 0 || p.outline {
		return
	}
	if p.sorted {
		aliases = slices.Sorted(slices.Values(aliases))
	}
	p.key("aliases")
	printList(p, "[", "]", aliases, p.quote)
}

func (p *printer) printProperties(properties []jsontext.Member) {
	if p.sorted {
		properties = (&jsontext.Value{Kind: jsontext.Object, Members: properties}).Sorted().Members
	}
	for _, m := range properties {
		p.key(m.Name)
		p.printValue(m.Value)
	}
}

func (p *printer) printOptional(attribute string, v *jsontext.Value) {
	if v == nil {
		return
	}
	if p.sorted {
		v = v.Sorted()
	}
	p.key(attribute)
	p.printValue(v)
}

func (p *printer) printValue(v *jsontext.Value) {
	switch v.Kind {
	case jsontext.Number:
		p.write(formatNumber(v.Text))
	case jsontext.Array:
		printList(p, "[", "]", v.Items, p.printValue)
	case jsontext.Object:
		printList(p, "{", "}", v.Members, func(m jsontext.Member) {
			p.quote(m.Name)
			p.write(":")
			p.printValue(m.Value)
		})
	default:
		p.out = v.Append(p.out)
	}
}
