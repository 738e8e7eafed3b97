package tcp

import (
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/clientlist"
)

// clientUsage describes one connection for pawl cluster clients.
type clientUsage struct {
	client   clientlist.Client // guarded by Server.mu
	bytesOut atomic.Int64
}

// observe counts a client's request. The caller holds Server.mu.
func (u *clientUsage) observe(r *wire.Request) {
	c := &u.client
	c.Requests++
	c.BytesIn += wire.PrefixSize + r.Size
	setName(&c.ClientID, r.ClientID)
	if versions, ok := r.Body.(*kmsg.ApiVersionsRequest); !ok { // which may precede the login
		setName(&c.User, r.Principal.String())
	} else if versions.ClientSoftwareName != "" {
		setName(&c.Software, versions.ClientSoftwareName)
		setName(&c.Version, versions.ClientSoftwareVersion)
	}
}

func setName(field *string, name string) {
	if name = name[:min(len(name), clientlist.MaxNameBytes)]; name != *field {
		*field = strings.Clone(name)
	}
}

// clientConnections returns an entry for each open connection of a client.
func (s *Server) clientConnections() []clientlist.Client {
	s.mu.Lock()
	defer s.mu.Unlock()
	entries := make([]clientlist.Client, 0, len(s.conns))
	for _, c := range s.conns {
		if c.counted {
			e := c.usage.client
			e.Address, e.Listener = c.address, c.listener.stats.Name
			e.Connections, e.BytesOut = 1, c.usage.bytesOut.Load()
			entries = append(entries, e)
		}
	}
	return entries
}
