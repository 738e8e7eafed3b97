package standalone

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/link"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/internal/objstore/backend"
)

const (
	linkClientID       = "pawl-link"
	linkDialTimeout    = 5 * time.Second
	linkRequestTimeout = 30 * time.Second
	// linkMaxFrameBytes is below 336 MiB, the size for which a client without TLS would take a TLS alert.
	linkMaxFrameBytes = 256 << 20
)

// linkHost runs the engine of the cluster links on goroutines.
type linkHost struct {
	broker  *Broker
	engine  *link.Engine
	offered security.Host // to the logins of all links
	ctx     context.Context
	cancel  context.CancelFunc
	tasks   sync.WaitGroup
	// image is set before the node responds to the request that has changed it, unlike observedNode.image.
	image     atomic.Pointer[metadata.Image]
	firstLink sync.Once // closes hasLink
	hasLink   chan struct{}
}

func newLinkHost(b *Broker, settings map[string]string) *linkHost {
	h := &linkHost{broker: b, hasLink: make(chan struct{})}
	h.offered.SecretsDir = strings.TrimSpace(settings[security.LinkSecretsKey])
	if strings.EqualFold(strings.TrimSpace(settings[security.LinkAWSKey]), "true") {
		h.offered.AWSKeys = backend.AWSKeys()
	}
	h.ctx, h.cancel = context.WithCancel(context.Background())
	h.image.Store(new(metadata.Image))
	runtime := linkRuntime{franz.NewRuntime(h.ctx), b.log}
	h.engine = link.New(link.Env{
		Runtime: runtime, Protect: runtime.protect, Go: h.tasks.Go, Node: b.node.self, ClusterID: b.metadataDir.ClusterID,
		Image: func() metadata.Image { return *h.image.Load() }, Connect: h.connect, Dial: h.dial, Log: b.log,
	})
	return h
}

// Links describes the cluster links, with only the partitions that this node leads.
func (b *Broker) Links() []link.Status { return b.links.engine.Status() }

// report returns the input of the monitor's alerts.
func (h *linkHost) report() (links []health.ClusterLink) {
	for _, l := range h.engine.Status() {
		s := link.Summarize(l.Topics...)
		summary := health.ClusterLink{Name: l.Name, BehindSeconds: s.BehindMillis / 1000, Slowest: s.Slowest, Stall: s.Stall, Incomplete: s.Incomplete}
		if l.State == metadata.LinkActive { // after a promotion, the source is meant to go away
			summary.Error = cmp.Or(l.Error, s.Error)
		}
		if len(l.Notes) > 0 && l.Notes[0].Blocking {
			summary.Differs, summary.Difference = l.Notes[0].Subject, l.Notes[0].Text
		}
		links = append(links, summary)
	}
	return links
}

// applied implements broker.Env.Applied.
func (h *linkHost) applied(d metadata.Delta) {
	h.image.Store(new(d.Image))
	if d.Image.LinkCount() > 0 {
		h.firstLink.Do(func() { close(h.hasLink) })
	}
}

// run starts the engine once it has work, and the node no longer replays old states.
func (h *linkHost) run() {
	for _, condition := range []<-chan struct{}{h.hasLink, h.broker.Ready()} {
		select {
		case <-condition:
		case <-h.ctx.Done():
			return
		}
	}
	h.engine.Run()
}

// call implements broker.Env.LinkCall.
func (h *linkHost) call(c linkwire.Call) { h.tasks.Go(func() { h.engine.Serve(c) }) }

func (h *linkHost) connect() (link.Conn, error) {
	c, err := h.newConn(h.broker.ClientOptions())
	if err != nil {
		return nil, err
	}
	return destinationConn{c, h.broker.node.self}, nil
}

func (h *linkHost) dial(bootstrap []string, secret []byte) (link.Conn, error) {
	tlsConfig, mechanism, err := h.offered.PackedClient(secret)
	if err != nil {
		return nil, err
	}
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return h.dialSource(ctx, addr, tlsConfig) }
	options := []kgo.Opt{kgo.SeedBrokers(bootstrap...), kgo.Dialer(dial)}
	if mechanism != nil {
		options = append(options, kgo.SASL(mechanism))
	}
	c, err := h.newConn(options)
	if err != nil {
		return nil, err
	}
	c.Timeout = 0 // a request lasts as long as its bytes move; see progressConn
	return c, nil
}

func (h *linkHost) dialSource(ctx context.Context, addr string, tlsConfig *tls.Config) (net.Conn, error) {
	dialCtx, cancel := context.WithTimeout(ctx, linkDialTimeout)
	defer cancel()
	conn, err := h.broker.machine.dial(dialCtx, addr)
	if err != nil {
		return nil, err
	}
	if conn = newProgressConn(conn); tlsConfig == nil {
		return conn, nil
	}
	_ = conn.SetDeadline(time.Now().Add(linkDialTimeout)) // the handshake finds a closed connection
	defer conn.SetDeadline(time.Time{})
	host, _, _ := net.SplitHostPort(addr) // the dial has checked it
	secured := tls.Client(conn, security.ForHost(tlsConfig, host))
	if err := secured.HandshakeContext(ctx); err != nil {
		conn.Close()
		return nil, err
	}
	return secured, nil
}

func (h *linkHost) newConn(options []kgo.Opt) (linkConn, error) {
	// A retry of a request for any broker turns to another one.
	client, err := kgo.NewClient(append(options, kgo.WithContext(h.ctx), kgo.ClientID(linkClientID), kgo.DisableClientMetrics(),
		kgo.RequestRetries(3), kgo.RetryBackoffFn(func(int) time.Duration { return kclient.MinBackoff }),
		kgo.BrokerMaxReadBytes(linkMaxFrameBytes), kgo.BrokerMaxWriteBytes(linkMaxFrameBytes))...)
	return linkConn{franz.Transport{Context: h.ctx, Client: client, Timeout: linkRequestTimeout}}, err
}

type linkConn struct{ franz.Transport }

func (c linkConn) Close() { c.Client.Close() }

// destinationConn prefers its own node, which it reaches in memory even while that is fenced.
type destinationConn struct {
	linkConn
	self metadata.NodeID
}

func (c destinationConn) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	if produce, ok := req.(*kmsg.ProduceRequest); ok {
		req = presizedProduce{produce}
	}
	if node == kclient.AnyNode || node == int32(c.self) {
		ctx, cancel := context.WithTimeout(c.Context, c.Timeout)
		defer cancel()
		return c.Client.SeedBrokers()[0].Request(ctx, req)
	}
	resp, err := c.linkConn.Request(node, req)
	if err != nil { // the broker may have another address, which the client learns from this response
		_, _ = c.linkConn.Request(kclient.AnyNode, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
	}
	return resp, err
}

// presizedProduce grows its buffer once. Growing it for each partition would copy the records several times.
type presizedProduce struct{ *kmsg.ProduceRequest }

func (r presizedProduce) AppendTo(dst []byte) []byte {
	const partitionOverheadBytes = 128
	size := 0
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			size += len(p.Records) + partitionOverheadBytes
		}
	}
	return r.ProduceRequest.AppendTo(slices.Grow(dst, size))
}
