package quota

import (
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

// Clients choose their ids, so the memory for them is limited.
const (
	// maxTableBytes limits each of the maps Clients.accountsByClient and Clients.accounts.
	maxTableBytes = 16 << 20
	entryBytes    = 192 // the estimated size of a map entry, without the names
	sweepInterval = 10 * time.Second
)

// Client identifies a client to quotas.
type Client struct{ User, ID string }

// Clients finds the accounts that a client's usage is charged to, on one broker. An Account is the token bucket of the
// clients that share one quota.
type Clients struct {
	// Burst is how much unused quota of each kind is saved up.
	Burst [NumKinds]time.Duration

	quotas                metadata.QuotaSet
	accountsByClient      map[Client][NumKinds]*Account // a cache of the results of Accounts, valid for quotas
	accountsByClientBytes int
	accounts              map[accountKey]*Account
	accountBytes          int
	nextSweepAt           clock.Instant
}

type accountKey struct {
	kind   Kind
	entity metadata.QuotaEntity
}

func (k accountKey) sizeBytes() int {
	return entryBytes + len(k.entity.User.Name) + len(k.entity.ClientID.Name)
}

// Accounts returns a client's account of each kind, with nil where no quota applies. They are valid until
// the next call.
func (c *Clients) Accounts(quotas metadata.QuotaSet, client Client, now clock.Instant) [NumKinds]*Account {
	if c.accounts == nil || now >= c.nextSweepAt {
		c.removeIdleAccounts(now)
	}
	if c.accountsByClient == nil || quotas != c.quotas || c.accountsByClientBytes >= maxTableBytes {
		c.quotas = quotas
		c.accountsByClient = map[Client][NumKinds]*Account{}
		c.accountsByClientBytes = 0
	}
	accounts, ok := c.accountsByClient[client]
	if !ok {
		for kind := range NumKinds {
			if q := c.findQuota(kind, client); q != nil {
				accounts[kind] = c.getOrCreateAccount(kind, q, client, now)
			}
		}
		c.accountsByClient[client] = accounts
		c.accountsByClientBytes += entryBytes + len(client.User) + len(client.ID)
	}
	return accounts
}

// findQuota returns the most specific quota for a client, or nil. The user takes precedence over the client
// id. For each of the two, a quota for the exact name comes first, then the default quota, and then a
// quota that does not mention it (KIP-55).
func (c *Clients) findQuota(kind Kind, client Client) *metadata.ClientQuota {
	candidates := func(name string) [3]metadata.QuotaName {
		return [...]metadata.QuotaName{{Present: true, Name: name}, {Present: true, Default: true}, {}}
	}
	for _, user := range candidates(client.User) {
		for _, id := range candidates(client.ID) {
			if q, ok := c.quotas.Get(metadata.QuotaEntity{User: user, ClientID: id}, kind.String()); ok {
				return q
			}
		}
	}
	return nil
}

// getOrCreateAccount returns the account of a client under a quota, and creates it if necessary. Under a default
// quota each user or client id has its own account. While the table is full, new client ids share one
// account, because a client can invent any number of them. Users are authenticated, so they never share.
func (c *Clients) getOrCreateAccount(kind Kind, q *metadata.ClientQuota, client Client, now clock.Instant) *Account {
	key := accountKey{kind, q.Entity}
	if key.entity.User.Default {
		key.entity.User = metadata.QuotaName{Present: true, Name: client.User}
	}
	if key.entity.ClientID.Default {
		key.entity.ClientID = metadata.QuotaName{Present: true, Name: client.ID}
	}
	if c.accounts[key] == nil && c.accountBytes >= maxTableBytes {
		// Share the account that is named after the quota's own client id, such as the default.
		key.entity.ClientID = q.Entity.ClientID
	}
	a := c.accounts[key]
	if a == nil {
		// A paidUntil in the past is saved quota, so a new account starts with its full burst.
		a = &Account{kind: kind, burst: c.Burst[kind], paidUntil: now.Add(-c.Burst[kind])}
		c.accounts[key] = a
		c.accountBytes += key.sizeBytes()
	}
	a.setQuota(uint64(q.Millionths()), now)
	return a
}

// removeIdleAccounts drops the idle accounts, which are equal to new ones, and the cache that may point to them.
func (c *Clients) removeIdleAccounts(now clock.Instant) {
	kept := map[accountKey]*Account{}
	c.accountBytes = 0
	for key, a := range c.accounts { //pawl:unordered each entry is decided alone
		if !a.isIdle(now) {
			kept[key] = a
			c.accountBytes += key.sizeBytes()
		}
	}
	c.accounts = kept
	c.accountsByClient = nil
	c.nextSweepAt = now.Add(sweepInterval)
}
