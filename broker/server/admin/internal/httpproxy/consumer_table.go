package httpproxy

import (
	"context"
	"encoding/json"
	"net/http"
	"net/url"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/server/admin/web/access"
)

// This file creates, finds and removes consumer instances. An instance is a Kafka consumer that the proxy keeps for an
// HTTP client between its requests. One request at a time may use it: the channel consumer.turn is its lock, which a
// send takes and a receive releases. Canceling consumer.ctx closes the instance.

const (
	maxConsumers         = 512
	maxConsumersPerOwner = 128
	consumerIdleTimeout  = 5 * time.Minute
)

// consumerKey includes the principal, so that no other principal can use an instance or learn that it exists.
type consumerKey struct{ principal, group, name string }

// consumerTable has the consumer instances of a node.
type consumerTable struct {
	mu      sync.Mutex
	byKey   map[consumerKey]*consumer
	closed  bool
	running sync.WaitGroup // the instances that have not finished closing
}

// add registers an instance, and starts its idle timeout.
func (t *consumerTable) add(c *consumer) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	own := t.countByOwner()[c.owner]
	const advice = "delete one, or wait until an idle one expires"
	switch {
	case t.closed:
		return access.Errorf(http.StatusServiceUnavailable, "the node is shutting down")
	case t.byKey[c.key] != nil:
		return access.CodedErrorf(codeConsumerExists, "group %q already has the instance %q", c.key.group, c.key.name)
	case own == maxConsumersPerOwner:
		return access.CodedErrorf(codeTooManyRequests, "%s has %d consumer instances on this node, the limit for one client; %s", c.owner, own, advice)
	case len(t.byKey) == maxConsumers:
		return access.CodedErrorf(codeTooManyRequests, "this node has %d consumer instances, which is its limit; %s", maxConsumers, advice)
	}
	t.byKey[c.key] = c
	c.ctx, c.cancel = context.WithCancel(context.Background())
	c.expiry = time.AfterFunc(consumerIdleTimeout, func() { t.remove(c) })
	t.running.Add(1)
	context.AfterFunc(c.ctx, func() {
		defer t.running.Done()
		c.turn <- struct{}{} // wait for the request in progress, and keep others out
		c.expiry.Stop()
		c.settleDelivery() // frees its socket
		c.disconnect()
	})
	return nil
}

// countByOwner must be called with mu held.
func (t *consumerTable) countByOwner() map[string]int {
	counts := map[string]int{}
	for _, c := range t.byKey {
		counts[c.owner]++
	}
	return counts
}

// ConsumerLimits returns the use of the limits on consumer instances.
func (p *Proxy) ConsumerLimits() []health.Limit {
	p.consumers.mu.Lock()
	defer p.consumers.mu.Unlock()
	return access.SharedLimits("HTTP proxy consumer instances", p.consumers.countByOwner(), maxConsumers, maxConsumersPerOwner,
		"DELETE the instances that are no longer used, or spread them over more nodes")
}

// remove ends an instance without committing. It leaves its group in the background.
func (t *consumerTable) remove(c *consumer) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byKey[c.key] == c {
		delete(t.byKey, c.key)
	}
	c.cancel()
}

func (t *consumerTable) close() {
	t.mu.Lock()
	t.closed = true
	for _, c := range t.byKey {
		c.cancel()
	}
	clear(t.byKey)
	t.mu.Unlock()
	t.running.Wait()
}

// acquire returns an instance once no other request uses it. The caller must release it.
func (t *consumerTable) acquire(ctx context.Context, key consumerKey) (*consumer, error) {
	notFound := access.CodedErrorf(codeConsumerNotFound, "group %.255q has no instance %.255q of %s on this node; instances expire after %v without a request",
		key.group, key.name, key.principal, consumerIdleTimeout)
	t.mu.Lock()
	c := t.byKey[key]
	t.mu.Unlock()
	if c == nil {
		return nil, notFound
	}
	select {
	case c.turn <- struct{}{}:
	case <-c.ctx.Done():
		return nil, notFound
	case <-ctx.Done():
		return nil, access.Errorf(http.StatusServiceUnavailable, "the instance is busy with other requests")
	}
	if c.ctx.Err() != nil {
		<-c.turn
		return nil, notFound
	}
	c.expiry.Stop()
	return c, nil
}

func (t *consumerTable) release(c *consumer) {
	c.expiry.Reset(consumerIdleTimeout)
	<-c.turn
}

// onConsumer turns e into an endpoint that finds the instance named in the URL, and locks it while e runs.
func onConsumer(e func(*request, *consumer) (any, error)) endpoint {
	return func(r *request) (any, error) {
		// CheckChange rejects cross-site requests. Even a GET needs that, because it changes the instance: it advances
		// the positions, and delays the expiry.
		if err := r.caller.CheckChange(); err != nil {
			return nil, err
		}
		c, err := r.consumers.acquire(r.ctx, consumerKey{r.caller.Principal, r.http.PathValue("group"), r.http.PathValue("instance")})
		if err != nil {
			return nil, err
		}
		defer r.consumers.release(c)
		// ACLs may have changed, and may differ for this request's address. Leaving needs no permission.
		if r.http.Method != http.MethodDelete {
			if err := r.caller.Require(kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, c.key.group); err != nil {
				return nil, err
			}
		}
		// Closing the instance also cancels this request.
		ctx, cancel := context.WithCancel(r.ctx)
		defer cancel()
		stop := context.AfterFunc(c.ctx, cancel)
		defer stop()
		r.ctx = ctx
		c.settleDelivery()
		return e(r, c)
	}
}

func createConsumer(r *request) (any, error) {
	group := r.http.PathValue("group")
	if !isValidName(group) {
		return nil, access.CodedErrorf(codeInvalidConfig, "the group is %.100q; want a name of 1 to %d bytes", group, maxNameBytes)
	}
	if err := r.caller.Require(kmsg.ACLOperationRead, kmsg.ACLResourceTypeGroup, group); err != nil {
		return nil, err
	}
	var fields map[string]json.RawMessage
	if err := r.decodeBody(&fields); err != nil {
		return nil, err
	}
	cfg, err := parseConsumerConfig(fields, r.isolation)
	if err != nil {
		return nil, err
	}
	if err := r.consumers.add(newConsumer(r.Proxy, r.caller, group, cfg)); err != nil {
		return nil, err
	}
	scheme := "http"
	if r.http.TLS != nil || r.http.Header.Get("X-Forwarded-Proto") == "https" {
		scheme = "https"
	}
	uri := scheme + "://" + r.http.Host + "/consumers/" + url.PathEscape(group) + "/instances/" + url.PathEscape(cfg.name)
	return map[string]string{"instance_id": cfg.name, "base_uri": uri}, nil
}

// deleteConsumer removes the instance even if its automatic commit fails.
func deleteConsumer(r *request, c *consumer) (any, error) {
	defer r.consumers.remove(c)
	return unsubscribe(r, c)
}
