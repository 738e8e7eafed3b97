package jsonschema

import (
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"strings"

	library "github.com/santhosh-tekuri/jsonschema/v6"
)

// This file lets a document embed one subschema several times, together with its $id or $anchor, as tools do that
// resolve references by copying. The library takes only one subschema for each address.

func isDuplicateError(err error) bool {
	_, isID := errors.AsType[*library.DuplicateIDError](err)
	_, isAnchor := errors.AsType[*library.DuplicateAnchorError](err)
	return isID || isAnchor
}

// copyFinder collects the changes that give the copies in a document addresses of their own. Subschemas that share an
// address but differ stay as they are, for the library to reject.
type copyFinder struct {
	idKeyword string
	first     map[string]map[string]any // by address
	changes   []func()                  // deferred, since they make equal subschemas differ
}

// separateCopies changes a document so that the library accepts its copies.
func separateCopies(document any) {
	f := copyFinder{idKeyword: "$id", first: map[string]map[string]any{}}
	root, _ := document.(map[string]any)
	if draft, _ := root["$schema"].(string); strings.Contains(draft, "draft-04") {
		f.idKeyword = "id"
	}
	f.visit(document, &url.URL{Scheme: "registry", Path: "/"})
	for _, change := range f.changes {
		change()
	}
}

func (f *copyFinder) visit(subschema any, base *url.URL) {
	object, _ := subschema.(map[string]any)
	id, _ := object[f.idKeyword].(string)
	name, fragment, _ := strings.Cut(id, "#")
	if address, err := base.Parse(name); err == nil && name != "" {
		if base = address; f.isCopy(object, address.String()) {
			// With another query, references inside the copy still lead to the copy or to the same other documents.
			address.RawQuery = fmt.Sprint("copy=", len(f.changes))
			own := name + "?" + address.RawQuery + "#" + fragment
			f.changes = append(f.changes, func() { object[f.idKeyword] = own })
		}
	} else if fragment != "" && f.isCopy(object, base.String()+id) {
		f.changes = append(f.changes, func() { delete(object, f.idKeyword) })
	}
	if anchor, ok := object["$anchor"].(string); ok && f.isCopy(object, base.String()+"#"+anchor) {
		f.changes = append(f.changes, func() { delete(object, "$anchor") })
	}
	for _, child := range subschemas(subschema) {
		f.visit(child, base)
	}
}

func (f *copyFinder) isCopy(object map[string]any, address string) bool {
	first, ok := f.first[address]
	if !ok {
		f.first[address] = object
	}
	return ok && reflect.DeepEqual(first, object)
}
