package access

import (
	"context"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// The test also fails if a client is left open, since its goroutines then outlive the bubble.
func TestClientPoolIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pool clientPool
		defer pool.close()
		noNetwork := kgo.Dialer(func(context.Context, string, string) (net.Conn, error) { return nil, net.ErrClosed })
		acquire := func(user int, want error) *pooledClient {
			t.Helper()
			c, err := pool.acquire(clientKey{fmt.Sprint(user), "h", sharedProducer}, func() []kgo.Opt { return []kgo.Opt{noNetwork, kgo.DisableClientMetrics()} })
			if !errors.Is(err, want) {
				t.Fatalf("user %d: got %v, want %v", user, err, want)
			}
			return c
		}
		var clients []*pooledClient
		for user := range maxPooledClients {
			clients = append(clients, acquire(user, nil))
		}
		acquire(-1, errPoolFull)
		pool.release(clients[1])
		clients[1] = acquire(-1, nil)
		for _, c := range clients[1:] {
			pool.release(c)
		}
		time.Sleep(2 * clientIdleTimeout)
		if acquire(0, nil) != clients[0] || len(pool.clients) != 1 {
			t.Errorf("%d clients are left, want only the one in use", len(pool.clients))
		}
		pool.release(clients[0])
		pool.release(clients[0])
	})
}
