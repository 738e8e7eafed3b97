package api

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/storage/assert"
)

// Registry maps API keys to the handlers of one package. The API table cannot hold the handlers itself,
// because of an import cycle: they import the decoder, which imports the table. The zero value is empty.
type Registry[H any] struct{ byKey map[int16]H }

// Register adds the handler of an API. Only init functions may call it on a global Registry.
func (r *Registry[H]) Register(key kmsg.Key, handler H) {
	_, listed := byKey[key.Int16()]
	assert.That(listed, "api: handler for an API that is not in the table")
	_, duplicate := r.byKey[key.Int16()]
	assert.That(!duplicate, "api: two handlers for one API")
	if r.byKey == nil {
		r.byKey = map[int16]H{}
	}
	r.byKey[key.Int16()] = handler
}

// Lookup returns the handler of a request.
func (r Registry[H]) Lookup(req kmsg.Request) (H, bool) {
	h, ok := r.byKey[req.Key()]
	return h, ok
}

// KeyOf returns the key of a request type. R is a pointer type whose Key method must accept a nil receiver.
func KeyOf[R kmsg.Request]() kmsg.Key {
	var req R
	return kmsg.Key(req.Key())
}
