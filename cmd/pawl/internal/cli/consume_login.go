package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/server/security"
)

// loginHook reports a consumer's rejected logins, which franz-go retries without limit. It stops the consumer once a broker
// has rejected every login for --timeout, unless a fetch was served meanwhile. A restart does not count, because a
// starting broker closes the connection instead.
type loginHook struct {
	warnings io.Writer
	timeout  time.Duration // --timeout
	stop     context.CancelCauseFunc

	warnOfProvider sync.Once
	warnOfOther    sync.Once

	mu            sync.Mutex
	rejectedSince map[int32]time.Time // by broker
	rejection     error               // the latest one ever
}

func (h *loginHook) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if errors.Is(err, security.ErrTokenEndpoint) {
		h.warnOfProvider.Do(func() { fmt.Fprintf(h.warnings, "warning: cannot get a new token; retrying: %v\n", err) })
	}
	if !errors.Is(err, kerr.SaslAuthenticationFailed) {
		delete(h.rejectedSince, broker.NodeID)
		return
	}
	if h.rejection == nil {
		fmt.Fprintf(h.warnings, "warning: cannot log in any more, so a token or password may have expired; retrying: %v\n", err)
	}
	h.rejection = err
	if since, ok := h.rejectedSince[broker.NodeID]; !ok {
		h.rejectedSince[broker.NodeID] = time.Now()
	} else if time.Since(since) >= h.timeout {
		h.stop(err)
	}
}

func (h *loginHook) OnBrokerRead(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, err error) {
	if err == nil && (key == kmsg.Fetch.Int16() || key == kmsg.ShareFetch.Int16()) {
		h.mu.Lock()
		defer h.mu.Unlock()
		clear(h.rejectedSince)
	}
}

// warnOfRetry reports the first failed request whose cause, such as an invalid certificate, has no warning of its own.
func (h *loginHook) warnOfRetry(err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !isLoginError(err) {
		h.warnOfOther.Do(func() { fmt.Fprintf(h.warnings, "warning: a request has failed; retrying: %v\n", err) })
	}
}

// err returns the rejection while it lasts.
func (h *loginHook) err() error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.rejectedSince) == 0 {
		return nil
	}
	return h.rejection
}
