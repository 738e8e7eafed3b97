package jsonschema

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"net/url"
	"strings"

	library "github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/pawlbroker/pawl/broker/registry/schema"
	"github.com/pawlbroker/pawl/internal/sys/memory"
)

// This file compiles a schema's text with the jsonschema library. A $ref can lead only into the text itself, to a
// draft's metaschema, or to an import, which is a registered schema that this one lists among its references.

// baseURL is the address of the schema being parsed, against which relative references resolve.
const baseURL = "registry:///"

var errNotImported = errors.New("it is not among the schema's references, and files and URLs are never read")

// compile returns the root node of a schema. digest identifies the text together with its imports.
func compile(text string, imports []schema.Import, digest [sha256.Size]byte, a *memory.Allowance) (*node, error) {
	l := newLoader(imports, a)
	compiled, err := l.compile(text)
	// Only the library knows exactly which ids count, so a schema that it accepts is never changed.
	if isDuplicateError(err) {
		l = newLoader(imports, a)
		l.separatesCopies = true
		compiled, err = l.compile(text)
	}
	if err != nil {
		return nil, describeCompileError(err)
	}
	return buildGraph(compiled, l.census.anchors, digest, a)
}

func (l *loader) compile(text string) (*library.Schema, error) {
	document, err := l.read(text)
	if err != nil {
		return nil, err
	}
	patterns := patternCache{byText: map[string]*pattern{}, memory: l.memory}
	compiler := library.NewCompiler()
	compiler.DefaultDraft(library.Draft7)
	compiler.UseLoader(l)
	compiler.UseRegexpEngine(func(text string) (library.Regexp, error) { return patterns.compile(text) })
	if err := compiler.AddResource(baseURL, document); err != nil {
		return nil, err
	}
	return compiler.Compile(baseURL)
}

func describeCompileError(err error) error {
	if invalid, ok := errors.AsType[*library.SchemaValidationError](err); ok {
		err = firstCause(invalid.Err)
		if invalid.URL != baseURL+"#" {
			err = fmt.Errorf("in %s: %w", quote(strings.TrimSuffix(invalid.URL, "#")), err)
		}
	}
	return errors.New(strings.ReplaceAll(err.Error(), baseURL, ""))
}

// loader replaces the library's loader, which reads files. It knows only the imports. The library
// has the drafts' own metaschemas built in.
type loader struct {
	// addresses has the absolute address for each import's name, and texts the import at each address.
	addresses, texts map[string]string
	census           *census // counts the contents of all documents read, to enforce the size limits
	memory           *memory.Allowance
	separatesCopies  bool
}

func newLoader(imports []schema.Import, a *memory.Allowance) *loader {
	l := &loader{addresses: map[string]string{}, texts: map[string]string{}, census: newCensus(), memory: a}
	base := url.URL{Scheme: "registry", Path: "/"}
	for _, imported := range imports {
		name, _, _ := strings.Cut(imported.Name, "#")
		// No $ref can name an import whose name is not a URL.
		if address, err := base.Parse(name); err == nil && name != "" {
			l.addresses[name], l.texts[address.String()] = address.String(), imported.Text
		}
	}
	return l
}

// Load returns the import at an absolute address.
func (l *loader) Load(address string) (any, error) {
	// The library would trust a document from this host, and compile it unchecked.
	_, location, _ := strings.Cut(address, "://")
	if strings.HasPrefix(location, "json-schema.org/") {
		return nil, errors.New("the supported drafts are 4, 6, 7, 2019-09 and 2020-12")
	}
	text, ok := l.texts[address]
	if !ok {
		return nil, errNotImported
	}
	return l.read(text)
}

// read decodes a document for the library, checks the size limits, and binds its references to the imports.
func (l *loader) read(text string) (any, error) {
	if err := l.memory.Charge(schema.ParseFactor * decodedBytes([]byte(text))); err != nil {
		return nil, err
	}
	before := *l.census
	document, err := decode([]byte(text))
	if err != nil {
		return nil, err
	}
	if err := l.census.add(document); err != nil {
		return nil, err
	}
	if err := l.memory.Charge(l.census.compileBytes() - before.compileBytes()); err != nil {
		return nil, err
	}
	if l.separatesCopies {
		separateCopies(document)
	}
	return document, l.bindRefs(document, false)
}

// bindRefs rewrites each $ref that is an import's name to that import's absolute address. The library would otherwise
// resolve the name against an enclosing $id, and miss the import.
//
// belowURN says that the nearest absolute $id is a URN, such as urn:shop:order. The library resolves every relative
// $ref there to the URN itself, so bindRefs rejects one that names a document which is not imported.
func (l *loader) bindRefs(subschema any, belowURN bool) error {
	object, _ := subschema.(map[string]any)
	for _, key := range []string{"id", "$id"} {
		id, _ := object[key].(string)
		if address, err := url.Parse(id); err == nil && address.IsAbs() {
			belowURN = address.Opaque != ""
		}
	}
	if ref, ok := object["$ref"].(string); ok {
		name, fragment, _ := strings.Cut(ref, "#")
		if address, imported := l.addresses[name]; imported {
			object["$ref"] = address + "#" + fragment
		} else if belowURN && name != "" && !strings.Contains(name, ":") {
			return fmt.Errorf("$ref %s: %w", quote(ref), errNotImported)
		}
	}
	for _, child := range subschemas(subschema) {
		if err := l.bindRefs(child, belowURN); err != nil {
			return err
		}
	}
	return nil
}

// subschemas returns the values directly inside a subschema or a list that may be or hold subschemas, in a fixed order.
func subschemas(value any) []any {
	children, _ := value.([]any)
	object, _ := value.(map[string]any)
	for _, key := range sortedKeys(object) {
		switch key {
		case "const", "enum", "default", "examples": // These hold data, in which "$ref" is an ordinary key.
		case "properties", "patternProperties", "definitions", "$defs", "dependencies", "dependentSchemas":
			named, _ := object[key].(map[string]any)
			for _, name := range sortedKeys(named) {
				children = append(children, named[name])
			}
		default:
			children = append(children, object[key])
		}
	}
	return children
}
