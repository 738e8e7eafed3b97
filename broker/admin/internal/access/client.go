package access

import (
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ClientID is the client id of the Kafka requests that a node makes for its HTTP callers. Quotas can name it.
const ClientID = "pawl-http"

// ClientOptions configures a Kafka client that acts as the caller: every broker applies the ACLs and quotas
// of the caller's principal and address. It is for a client that cannot be shared, such as a consumer.
func (c Caller) ClientOptions() []kgo.Opt {
	key := c.clientKey()
	return append(c.guard.cfg.ClientOptions(key.principal, key.host),
		kgo.ClientID(ClientID), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond))
}

// Host returns the caller's IP address.
func (c Caller) Host() string { return remoteAddr(c.request).String() }

func (c Caller) clientKey() clientKey { return clientKey{c.Principal, c.Host()} }

// Client returns a client with ClientOptions that the caller's requests share. Call release when done with
// it, and never Close.
func (c Caller) Client() (client *kgo.Client, release func(), err error) {
	pooled, err := c.acquireClient()
	if err != nil {
		return nil, nil, err
	}
	return pooled.Client, func() { c.guard.clients.release(pooled) }, nil
}

func (c Caller) acquireClient() (*pooledClient, error) {
	return c.guard.clients.acquire(c.clientKey(), c.producerOptions)
}
