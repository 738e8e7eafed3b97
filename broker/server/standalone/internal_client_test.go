package standalone

import (
	"context"
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/transport"
)

func TestEveryNodeAuthorizesADelegatedClient(t *testing.T) {
	controllers := places(t, 2)
	var brokers []*Broker
	for _, self := range controllers {
		cfg := secureConfig(t, nil, "PLAINTEXT")
		membership := cfg.Node.Membership
		cfg.Node, cfg.ClusterID, cfg.Cluster.Controllers = DefaultConfig(self.ID).Node, "ZGVsZWdhdGlvbi10ZXN0cw", controllers
		cfg.Node.Membership = membership
		var err error
		cfg.Node.Broker, err = metadata.NewBrokerConfig([]metadata.Config{{Name: "authorizer.class.name", Value: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}})
		if err != nil {
			t.Fatal(err)
		}
		brokers = append(brokers, startSecure(t, cfg))
	}
	for _, b := range brokers {
		waitUntil(t, "the node to be ready", func() bool { return b.NotReady() == "" })
	}
	connect := func(options []kgo.Opt) *kgo.Client {
		client, err := kgo.NewClient(options...)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)
		return client
	}
	acl := kadm.NewACLs().Clusters().Allow("User:alice").AllowHosts("192.0.2.1").ResourcePatternType(kadm.ACLPatternLiteral).Operations(kadm.OpDescribe)
	if _, err := kadm.NewClient(connect(brokers[0].ClientOptions())).CreateACLs(t.Context(), acl); err != nil {
		t.Fatal(err)
	}
	for _, b := range brokers {
		waitUntil(t, "the ACL", func() bool {
			image, _ := b.Metadata()
			return image.ACLs().Len() == 1 && image.BrokerCount() == len(brokers)
		})
	}

	// The addresses are only claims in the hello. Nothing connects to them.
	for _, c := range []struct {
		principal, host string
		want            error
	}{
		{"User:alice", "192.0.2.1", nil},
		{"User:alice", "192.0.2.2", kerr.ClusterAuthorizationFailed},
		{"User:bob", "192.0.2.1", kerr.ClusterAuthorizationFailed},
		{"User:ANONYMOUS", "192.0.2.1", kerr.ClusterAuthorizationFailed},
		{string(wire.NodePrincipal), "192.0.2.1", transport.ErrHandshake},
	} {
		client := connect(brokers[0].ClientOptionsFor(c.principal, c.host))
		for _, node := range controllers {
			resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(t.Context(), client.Broker(int(node.ID)))
			if err == nil {
				err = kerr.ErrorForCode(resp.ErrorCode)
			}
			if !errors.Is(err, c.want) {
				t.Errorf("%s from %s at node %d: got %v, want %v", c.principal, c.host, node.ID, err, c.want)
			}
		}
	}

	// On a client listener the connection would be anonymous, and from the node's address.
	conn, err := brokers[0].dialInternal(t.Context(), brokers[1].Addr(), wire.PeerHello{Node: transport.DelegatedClient, Principal: "User:alice"})
	if conn != nil || !errors.Is(err, transport.ErrHandshake) {
		t.Errorf("on a client listener: %v", err)
	}
}

func TestCanceledInternalDialFailsAlone(t *testing.T) {
	b := startSecure(t, secureConfig(t, nil, "PLAINTEXT"))
	addr, hello := joinAddress(localHost, localPort), wire.PeerHello{Node: transport.InternalClient}
	for range 2000 {
		ctx, cancel := context.WithCancel(t.Context())
		go cancel()
		if conn, err := b.dialInternal(ctx, addr, hello); err == nil {
			conn.Close()
		} else if !errors.Is(err, context.Canceled) {
			t.Fatal(err)
		}
	}
	conn, err := b.dialInternal(t.Context(), addr, hello)
	if err != nil {
		t.Fatal(err)
	}
	conn.Close()
}
