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

// partitionByError separates the entries that authorize accepts from the others. It allocates only if one is rejected.
// It never turns a non-nil list into nil, which some requests take to mean "all".
func partitionByError[E any](entries []E, authorize func(*E) error) (kept []E, rejected []rejection[E]) {
	kept = entries
	for i := range entries {
		err := authorize(&entries[i])
		switch {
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

// removeDenied removes the entries that authorize rejects from a list of the request, and adds their errors to
// the response. If none is left, the handler does not run.
//
// fieldNames is the name of the request's struct field that holds entries. The response's field for their
// results has the same name, or else fieldNames is "RequestName>ResponseName", as in the API table.
func removeDenied[E any](c *requestCheck, fieldNames string, entries []E, authorize func(*E) error) {
	kept, rejected := partitionByError(entries, authorize)
	if rejected == nil {
		return
	}
	requestField, responseField, _ := strings.Cut(fieldNames, ">")
	responseField = cmp.Or(responseField, requestField)
	// Get the result of each rejected entry from the error response to a request that has only that entry.
	// The results are appended to the real response later.
	failures := structField(c.Request.ResponseKind(), responseField)
	for _, r := range rejected {
		resp := wire.ErrorResponse(withField(c.Request, requestField, []E{r.entry}), r.err)
		failures = reflect.AppendSlice(failures, structField(resp, responseField))
	}
	c.ResponseEdits = append(c.ResponseEdits, func(resp kmsg.Response) {
		results := structField(resp, responseField)
		results.Set(reflect.AppendSlice(results, failures))
	})
	c.Request = withField(c.Request, requestField, kept)
	if len(kept) == 0 {
		c.respond(c.Request.ResponseKind())
	}
}

// withField returns a shallow copy of a request with one field replaced.
func withField(req kmsg.Request, name string, value any) kmsg.Request {
	clone := kmsg.RequestForKey(req.Key())
	reflect.ValueOf(clone).Elem().Set(reflect.ValueOf(req).Elem())
	structField(clone, name).Set(reflect.ValueOf(value))
	return clone
}

// structField returns the named field of the struct that message points to.
func structField(message any, name string) reflect.Value {
	return reflect.ValueOf(message).Elem().FieldByName(name)
}
