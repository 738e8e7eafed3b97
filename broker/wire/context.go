package wire

// Principal is an authenticated identity in Kafka's notation, such as "User:alice".
type Principal string

// Anonymous is the principal of a connection that has not authenticated.
const Anonymous Principal = ""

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
