package chart

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"os"
	"time"
)

var errNotInSync = errors.New("its node is not in sync")

// prober sends no credentials, and like the kubelet verifies no certificate.
var prober = &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// inSync runs a pod's readiness probe. The pod's protocol may differ from the target's.
func inSync(ctx context.Context, host string) error {
	err := probe(ctx, "https://"+host)
	if errors.Is(err, http.ErrSchemeMismatch) {
		return probe(ctx, "http://"+host)
	}
	return err
}

func probe(ctx context.Context, schemeAndHost string) error {
	req, err := http.NewRequestWithContext(ctx, "HEAD", schemeAndHost+":9644/ready?in-sync", nil)
	if err != nil {
		return err
	}
	resp, err := prober.Do(req)
	if err == nil && resp.StatusCode != http.StatusOK {
		return errNotInSync
	}
	return err
}

// settle is the startup probe. It delays the next update or eviction until this node has been in sync for a while, but
// never keeps clients out: it ends if the Service has no other pod. A node that hangs is left to the liveness probe.
func (s *step) settle(ctx context.Context) error {
	reachesPods := func() bool { return !os.IsTimeout(dial(s.host(0))) && !os.IsTimeout(dial(s.host(1))) }
	failures := 0 // of the Service, in a row
	for since := time.Now(); time.Since(since).Seconds() < float64(s.SettleSeconds) && ctx.Err() == nil; time.Sleep(time.Second / 2) {
		if errors.Is(inSync(ctx, "localhost"), errNotInSync) {
			since = time.Now()
		}
		failures++
		err := dial(s.Name)
		if err == nil || errors.As(err, new(*net.DNSError)) {
			failures = 0
		}
		// An empty Service may drop connections instead of rejecting them. So does a NetworkPolicy, but also those to pods.
		if failures >= 2 && (!os.IsTimeout(err) || reachesPods()) {
			break
		}
	}
	return ctx.Err()
}

func dial(host string) error {
	conn, err := net.DialTimeout("tcp", host+":9092", time.Second/2)
	if err == nil {
		conn.Close()
	}
	return err
}
