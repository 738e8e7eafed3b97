package authorizer

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// The cache's limit, and the estimated overhead of its entries.
const (
	maxCacheBytes = 16 << 20
	clientBytes   = 1024
	decisionBytes = 48
)

// Cache remembers decisions until an ACL changes, so that the cost of a request does not
// depend on the number of ACLs. When it is full it is emptied. It is not safe for
// concurrent use.
type Cache struct {
	Authorizer
	acls    metadata.ACLSet
	clients map[client]*Access
	bytes   int // the estimated size of all entries

	// last and lastAccess are the argument and result of the previous call of For, which save a map lookup.
	last       client
	lastAccess *Access
}

type client struct {
	principal wire.Principal
	host      string
}

// For is Authorizer.For with remembered decisions. It empties the cache first if the ACLs have changed or
// the cache is full. A nil result means that the client is unrestricted.
func (c *Cache) For(acls metadata.ACLSet, ctx wire.RequestContext) *Access {
	if !c.enabled {
		return nil
	}
	key := client{ctx.Principal, ctx.ClientHost}
	if acls != c.acls || c.clients == nil || c.bytes >= maxCacheBytes {
		c.acls, c.clients, c.bytes = acls, map[client]*Access{}, 0
	} else if key == c.last {
		return c.lastAccess
	}
	access, ok := c.clients[key]
	if !ok {
		if access = c.Authorizer.For(acls, ctx); access != nil {
			access.memo = &memo{cache: c}
		}
		c.clients[key] = access
		c.bytes += clientBytes + len(key.principal)
	}
	c.last, c.lastAccess = key, access
	return access
}

// Clear forgets all decisions.
func (c *Cache) Clear() { *c = Cache{Authorizer: c.Authorizer} }

// memo holds the decisions for one client, by resource type and name.
type memo struct {
	cache          *Cache
	decisions      [TransactionalID + 1]map[string]operations
	writesAnyTopic *bool
}

func (m *memo) operations(a *Access, resource kmsg.ACLResourceType, name string) operations {
	ops, ok := m.decisions[resource][name]
	if ok {
		return ops
	}
	ops = a.evaluate(resource, name)
	if m.cache.bytes < maxCacheBytes {
		if m.decisions[resource] == nil {
			m.decisions[resource] = map[string]operations{}
		}
		m.decisions[resource][strings.Clone(name)] = ops // the name may share a request's bytes
		m.cache.bytes += decisionBytes + len(name)
	}
	return ops
}
