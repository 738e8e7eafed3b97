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
	acls      metadata.ACLSet
	clients   map[clientKey]*Access
	sizeBytes int // the estimated size of all entries

	// The argument and result of the previous call of AccessFor, which save a map lookup.
	lastClient clientKey
	lastAccess *Access
}

type clientKey struct {
	principal wire.Principal
	host      string
}

// AccessFor is Authorizer.AccessFor with remembered decisions. It empties the cache first if the ACLs have changed or
// the cache is full. A nil result means that the client is unrestricted.
func (c *Cache) AccessFor(acls metadata.ACLSet, ctx wire.RequestContext) *Access {
	if !c.enabled {
		return nil
	}
	key := clientKey{ctx.Principal, ctx.ClientHost}
	if acls != c.acls || c.clients == nil || c.sizeBytes >= maxCacheBytes {
		c.acls = acls
		c.clients = map[clientKey]*Access{}
		c.sizeBytes = 0
	} else if key == c.lastClient {
		return c.lastAccess
	}
	access, ok := c.clients[key]
	if !ok {
		access = c.Authorizer.AccessFor(acls, ctx)
		if access != nil {
			access.cached = &decisionCache{cache: c}
		}
		c.clients[key] = access
		c.sizeBytes += clientBytes + len(key.principal)
	}
	c.lastClient, c.lastAccess = key, access
	return access
}

// Clear forgets all decisions.
func (c *Cache) Clear() { *c = Cache{Authorizer: c.Authorizer} }

// decisionCache holds the decisions for one client, by resource type and name.
type decisionCache struct {
	cache            *Cache
	decisions        [TransactionalID + 1]map[string]operationSet
	canWriteAnyTopic *bool
}

func (m *decisionCache) allowedOperations(a *Access, resource kmsg.ACLResourceType, name string) operationSet {
	ops, ok := m.decisions[resource][name]
	if ok {
		return ops
	}
	ops = a.evaluate(resource, name)
	if m.cache.sizeBytes < maxCacheBytes {
		if m.decisions[resource] == nil {
			m.decisions[resource] = map[string]operationSet{}
		}
		m.decisions[resource][strings.Clone(name)] = ops // the name may share a request's bytes
		m.cache.sizeBytes += decisionBytes + len(name)
	}
	return ops
}
