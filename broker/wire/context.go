package wire

import "github.com/twmb/franz-go/pkg/kmsg"

// Principal is an authenticated identity in Kafka's notation, such as "User:alice".
type Principal string

// Anonymous is the principal of a connection that has not authenticated.
const Anonymous Principal = ""

// NodePrincipal is the principal of a client that is part of a node, such as the
// console. Authentication cannot yield it, since it is not a User.
const NodePrincipal Principal = "Node:internal"

// InternalListener is the listener of NodePrincipal's connections. Its addresses are
// those of the peer listeners. Configured listener names are upper case.
const InternalListener = "internal"

// HTTPListener is the listener of the connections that a node opens for its HTTP callers. Its
// addresses are those of InternalListener.
const HTTPListener = "http"

// ControllerListener is the listener of a Kafka client that has connected to the peer
// listener, as tools do with --bootstrap-controller.
const ControllerListener = "controller"

func (p Principal) String() string {
	if p == Anonymous {
		return "User:ANONYMOUS"
	}
	return string(p)
}

// RequestContext identifies the client on whose behalf a request is handled.
type RequestContext struct {
	// Listener is the name of the listener that the client connected to.
	Listener string
	// ClientHost is the client's address without its port, or empty if unknown.
	ClientHost string
	Principal  Principal
}

// Context returns the request's context.
func (r *Request) Context() RequestContext {
	return RequestContext{Listener: r.Listener, ClientHost: r.ClientHost, Principal: r.Principal}
}

// SetContext gives a decoded request the context of its connection. A request that
// a broker sent on behalf of a client keeps that client's context, so that it never
// gains the broker's privileges.
func (r *Request) SetContext(c RequestContext) {
	if !r.Forwarded && r.Context() == (RequestContext{}) {
		r.Listener, r.ClientHost, r.Principal = c.Listener, c.ClientHost, c.Principal
	}
}

// Attach adds the context to the tagged fields of a request that a broker sends on
// behalf of a client. Older releases ignore them.
func (c RequestContext) Attach(tags *kmsg.Tags) {
	set := func(tag uint32, value string) {
		if value != "" {
			tags.Set(tag, []byte(value))
		}
	}
	set(tagListener, c.Listener)
	set(tagClientHost, c.ClientHost)
	set(tagPrincipal, string(c.Principal))
}

// AttachedContext returns the context that a broker attached to a request. It must
// not be used on a client's request, since any client can set the same fields.
func AttachedContext(req kmsg.Request) RequestContext {
	var tags *kmsg.Tags
	switch req := req.(type) {
	case *kmsg.EnvelopeRequest:
		tags = &req.UnknownTags
	case *kmsg.CreateTopicsRequest:
		tags = &req.UnknownTags
	default:
		return RequestContext{}
	}
	get := func(tag uint32) string {
		value, _ := GetTagBytes(tags, tag)
		return string(value)
	}
	return RequestContext{Listener: get(tagListener), ClientHost: get(tagClientHost), Principal: Principal(get(tagPrincipal))}
}
