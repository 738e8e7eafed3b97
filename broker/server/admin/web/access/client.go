package access

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// ClientID is the client id of the Kafka requests that a node makes for its HTTP callers. Quotas can name it.
const ClientID = "pawl-http"

// ClientOptions configures a Kafka client that acts as the caller: every broker applies the ACLs and quotas
// of the caller's principal and address. It is for a client that cannot be shared, such as a consumer.
func (c Caller) ClientOptions() []kgo.Opt {
	return append(c.guard.cfg.ClientOptions(c.Principal, c.Host()),
		kgo.ClientID(ClientID), kgo.DisableClientMetrics(), kgo.MetadataMinAge(100*time.Millisecond))
}

// Host returns the caller's IP address.
func (c Caller) Host() string { return remoteAddr(c.request).String() }

// Client returns a client with ClientOptions that no other request uses meanwhile: canceling a Kafka request closes its
// connection, and a slow one delays those behind it. Call release when done with the client, and never Close.
func (c Caller) Client() (client *kgo.Client, release func(), err error) {
	pooled, release, err := c.acquireClient(firstExclusive)
	if err != nil {
		return nil, nil, err
	}
	return pooled.Client, release, nil
}

// acquireClient waits for one of the caller's slots, and returns a client. index is sharedProducer or firstExclusive.
func (c Caller) acquireClient(index int) (pooled *pooledClient, release func(), err error) {
	ctx, cancel := context.WithTimeout(c.request.Context(), clientWaitTimeout)
	defer cancel()
	releaseSlot, err := c.guard.clientSlots.Acquire(ctx, c.Owner())
	if err != nil {
		return nil, nil, err
	}
	if pooled, err = c.guard.clients.acquire(clientKey{c.Principal, c.Host(), index}, c.producerOptions); err != nil {
		releaseSlot()
		return nil, nil, err
	}
	return pooled, func() {
		c.guard.clients.release(pooled)
		releaseSlot()
	}, nil
}
