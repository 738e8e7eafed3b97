package kafka

// This file has what the extensions of other modules need of a client.

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// An ExchangeFunc receives a finished request with its response or error, before the request's
// callback does. Nodes are numbered from 0.
type ExchangeFunc func(node int, req kmsg.Request, resp kmsg.Response, err error)

// Observe reports each finished request to observe.
func (c *Cluster) Observe(observe ExchangeFunc) {
	for node, s := range c.sessions {
		s.observe = func(req kmsg.Request, resp kmsg.Response, err error) { observe(node, req, resp, err) }
	}
}

// UseNewestVersions makes the client send each request in the newest usable version instead of a
// random one. A version other than 0 in the request is the upper limit.
func (c *Cluster) UseNewestVersions() {
	for _, s := range c.sessions {
		s.newestVersions = true
	}
}

// pickNewestVersion is pickVersion after UseNewestVersions. It returns ErrNotSent if the node does
// not serve the request.
func (s *Session) pickNewestVersion(req kmsg.Request) error {
	offered, served := s.offeredVersions[req.Key()]
	version := min(offered.max, req.MaxVersion(), maxVersion(req))
	if limit := req.GetVersion(); limit > 0 {
		version = min(version, limit)
	}
	if !served || version < offered.min {
		return fmt.Errorf("%w: the node does not serve %s in version %d", ErrNotSent, kmsg.NameForKey(req.Key()), version)
	}
	req.SetVersion(version)
	return nil
}
