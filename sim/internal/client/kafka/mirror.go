package kafka

import "github.com/twmb/franz-go/pkg/kmsg"

// This file lets one client repeat the requests of others, as principal.Prober does to test authorization.

// OnSend makes the client call observe with each request that it sends to a node, once its version is set.
func (c *Cluster) OnSend(observe func(node int, req kmsg.Request)) {
	for node, s := range c.sessions {
		s.onSend = func(req kmsg.Request) { observe(node, req) }
	}
}

// SendVerbatim sends a request to one node with the given client id, in the version that the request has.
func (c *Cluster) SendVerbatim(node int, clientID string, req kmsg.Request, callback Callback) {
	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID(clientID))
	c.sessions[node].enqueue(&pendingRequest{req: req, callback: callback, verbatim: formatter})
}
