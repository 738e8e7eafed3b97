package apiauth

import (
	"cmp"
	"reflect"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
)

// rejection is an entry of a request with its error.
type rejection[E any] struct {
	entry E
	err   error
}

// split separates the entries that pass a test from those that fail it. It allocates only if one fails.
// It never turns a non-nil list into nil, which some requests take to mean "all".
func split[E any](entries []E, test func(*E) error) (kept []E, rejected []rejection[E]) {
	kept = entries
	for i := range entries {
		switch err := test(&entries[i]); {
		case err != nil:
			if rejected == nil {
				kept = slices.Clone(entries[:i])
			}
			rejected = append(rejected, rejection[E]{entries[i], err})
		case rejected != nil:
			kept = append(kept, entries[i])
		}
	}
	return kept, rejected
}

// narrow removes the entries that fail a test from a list of the request, and adds their errors to the
// response. If none is left, the handler does not run.
//
// list is the name of the request's struct field that holds entries. The response's field for their results
// has the same name, or else list is written "RequestName>ResponseName", as in the API table.
func narrow[E any](c *check, list string, entries []E, test func(*E) error) {
	kept, rejected := split(entries, test)
	if rejected == nil {
		return
	}
	in, out, _ := strings.Cut(list, ">")
	out = cmp.Or(out, in)
	// Get the result of each rejected entry from the error response to a request that has only that entry.
	// The results are appended to the real response later.
	failures := field(c.Request.ResponseKind(), out)
	for _, r := range rejected {
		resp := wire.ErrorResponse(withField(c.Request, in, []E{r.entry}), r.err)
		failures = reflect.AppendSlice(failures, field(resp, out))
	}
	c.Edits = append(c.Edits, func(resp kmsg.Response) {
		results := field(resp, out)
		results.Set(reflect.AppendSlice(results, failures))
	})
	if c.Request = withField(c.Request, in, kept); len(kept) == 0 {
		c.respond(c.Request.ResponseKind())
	}
}

// withField returns a shallow copy of a request with one field replaced.
func withField(req kmsg.Request, name string, value any) kmsg.Request {
	clone := kmsg.RequestForKey(req.Key())
	reflect.ValueOf(clone).Elem().Set(reflect.ValueOf(req).Elem())
	field(clone, name).Set(reflect.ValueOf(value))
	return clone
}

// field returns the named field of the struct that message points to.
func field(message any, name string) reflect.Value {
	return reflect.ValueOf(message).Elem().FieldByName(name)
}
