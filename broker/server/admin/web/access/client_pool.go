package access

import (
	"errors"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

const (
	maxPooledClients = 256
	// clientWaitTimeout is how long a request waits while its caller has too many others.
	clientWaitTimeout = 5 * time.Second
	// clientIdleTimeout is how long an unused client keeps its connections.
	clientIdleTimeout = time.Minute
)

var (
	errPoolClosed = errors.New("the node is shutting down")
	errPoolFull   = errors.New("too many callers have requests in progress: try again")
)

// clientKey identifies one client of a caller. ACLs can depend on both the principal and the host.
type clientKey struct {
	principal, host string
	index           int
}

// Values of clientKey.index.
const (
	sharedProducer = iota // used by concurrent requests, so that their records share batches
	firstExclusive        // it and those above have one user at a time
)

// clientPool keeps Kafka clients for each recent HTTP caller, so that the caller's requests reuse their connections.
// The zero value is ready.
type clientPool struct {
	mu      sync.Mutex
	clients map[clientKey]*pooledClient
	closed  bool
}

// pooledClient is closed once it has left the pool and has no users.
type pooledClient struct {
	*kgo.Client
	key       clientKey
	users     int // calls of acquire without a release
	idleSince time.Time
	expiry    *time.Timer // runs while there are no users
}

// acquire returns the client of a key, which it creates from options if necessary. If that is exclusive and in use,
// it takes the next index. The caller must release the client.
func (p *clientPool) acquire(key clientKey, options func() []kgo.Opt) (*pooledClient, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.closed {
		return nil, errPoolClosed
	}
	for key.index >= firstExclusive && p.clients[key] != nil && p.clients[key].users > 0 {
		key.index++
	}
	if c := p.clients[key]; c != nil {
		c.users++
		return c, nil
	}
	if len(p.clients) == maxPooledClients {
		oldest := p.longestIdle()
		if oldest == nil {
			return nil, errPoolFull
		}
		p.removeLocked(oldest)
	}
	client, err := kgo.NewClient(options()...) // does not connect yet
	if err != nil {
		return nil, err
	}
	if p.clients == nil {
		p.clients = map[clientKey]*pooledClient{}
	}
	c := &pooledClient{Client: client, key: key, users: 1}
	c.expiry = time.AfterFunc(clientIdleTimeout, func() { p.expire(c) })
	p.clients[key] = c
	return c, nil
}

// release ends one use of c. After the last one, it starts the idle timeout, or closes c if c has left the pool.
func (p *clientPool) release(c *pooledClient) {
	p.mu.Lock()
	defer p.mu.Unlock()
	c.users--
	switch {
	case c.users > 0:
	case p.clients[c.key] == c:
		c.idleSince = time.Now()
		c.expiry.Reset(clientIdleTimeout)
	default:
		go c.Close()
	}
}

// remove takes a client out of the pool, so that the next request gets a new one.
func (p *clientPool) remove(c *pooledClient) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.removeLocked(c)
}

func (p *clientPool) expire(c *pooledClient) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if c.users == 0 {
		p.removeLocked(c)
	}
}

func (p *clientPool) removeLocked(c *pooledClient) {
	if p.clients[c.key] != c {
		return
	}
	delete(p.clients, c.key)
	c.expiry.Stop()
	if c.users == 0 {
		go c.Close()
	}
}

// longestIdle returns nil if all clients are in use.
func (p *clientPool) longestIdle() (oldest *pooledClient) {
	for _, c := range p.clients {
		if c.users == 0 && (oldest == nil || c.idleSince.Before(oldest.idleSince)) {
			oldest = c
		}
	}
	return oldest
}

func (p *clientPool) close() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	for _, c := range p.clients {
		p.removeLocked(c)
	}
}
