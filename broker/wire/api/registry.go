package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/internal/assert"
)

// Registry maps API keys to the handlers of one package. The API table cannot hold the handlers itself,
// because of an import cycle: they import the decoder, which imports the table. The zero value is empty.
type Registry[H any] struct{ byKey []*H }

// Register adds the handler of an API. Only init functions may call it on a global Registry.
func (r *Registry[H]) Register(key kmsg.Key, handler H) {
	i := position(key.Int16())
	assert.That(i >= 0 && byKey[i] != nil, "api: handler for an API that is not in the table")
	if r.byKey == nil {
		r.byKey = make([]*H, len(byKey))
	}
	assert.That(r.byKey[i] == nil, "api: two handlers for one API")
	r.byKey[i] = &handler
}

// Lookup returns the handler of a request.
func (r Registry[H]) Lookup(req kmsg.Request) (handler H, ok bool) {
	if i := position(req.Key()); i >= 0 && i < len(r.byKey) && r.byKey[i] != nil {
		return *r.byKey[i], true
	}
	return handler, false
}

// KeyOf returns the key of a request type. R is a pointer type whose Key method must accept a nil receiver.
func KeyOf[R kmsg.Request]() kmsg.Key {
	var req R
	return kmsg.Key(req.Key())
}
