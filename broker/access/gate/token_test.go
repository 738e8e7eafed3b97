package gate_test

import (
	"encoding/base64"
	"errors"
	"io"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// startTokenCluster starts three nodes that log in to each other as alice, who also owns the tokens.
func startTokenCluster(t *testing.T) []*node {
	nodes := newCluster(t, 3, threeNodes, props{
		"listener.security.protocol.map": "CLIENT:SASL_PLAINTEXT,CONTROLLER:SASL_PLAINTEXT", "sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512",
		"sasl.mechanism.controller.protocol": "SCRAM-SHA-256", "sasl.jaas.config": scramModule + `username="alice" password="secret";`,
	}, withACLs, "delegation.token.secret.key=key")
	start(nodes...)
	awaitReady(nodes...)
	setPassword(nodes, "alice", "secret")
	return nodes
}

func (n *node) connect(mechanism sasl.Mechanism) rawConn {
	conn := dial(n.t, n.Addr(), nil)
	_, err := conn.login(n.t, mechanism, false)
	check(n.t, err)
	return conn
}

func (n *node) asOwner(req kmsg.Request) kmsg.Response {
	resp, err := n.connect(scram.Auth{User: "alice", Pass: "secret"}.AsSha256Mechanism()).exchange(req)
	check(n.t, err)
	return resp
}

// createToken creates a token through a node, and waits until all have it.
func createToken(through *node, nodes []*node) (login scram.Auth, hmac []byte) {
	token := through.asOwner(&kmsg.CreateDelegationTokenRequest{Version: 1}).(*kmsg.CreateDelegationTokenResponse)
	check(through.t, kerr.ErrorForCode(token.ErrorCode))
	for _, n := range nodes {
		await(n.t, "the token", func() bool {
			image, _ := n.Metadata()
			_, ok := image.DelegationToken(token.TokenID)
			return ok
		})
	}
	return scram.Auth{User: token.TokenID, Pass: base64.StdEncoding.EncodeToString(token.HMAC), IsToken: true}, token.HMAC
}

func wantLoginToFail(t *testing.T, what, addr string, auth scram.Auth) {
	t.Helper()
	if _, err := dial(t, addr, nil).login(t, auth.AsSha256Mechanism(), false); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("the login with %s returns %v", what, err)
	}
}

func TestTokenLogin(t *testing.T) {
	t.Parallel()
	nodes := startTokenCluster(t)
	n := nodes[1]
	token, hmac := createToken(nodes[0], nodes)
	n.stop()
	start(n)
	awaitReady(n)

	described := n.asOwner(&kmsg.DescribeDelegationTokenRequest{Version: 1}).(*kmsg.DescribeDelegationTokenResponse)
	if !slices.Equal(described.TokenDetails[0].HMAC, hmac) {
		t.Error("another node describes the token with another HMAC")
	}
	for _, mechanism := range []sasl.Mechanism{token.AsSha256Mechanism(), token.AsSha512Mechanism()} {
		resp, err := n.connect(mechanism).exchange(&kmsg.CreateDelegationTokenRequest{Version: 1})
		check(t, err)
		created := resp.(*kmsg.CreateDelegationTokenResponse)
		if created.ErrorCode != kerr.DelegationTokenRequestNotAllowed.Code {
			t.Errorf("a token's request for a token gets code %d", created.ErrorCode)
		}
		if created.PrincipalName != "alice" {
			t.Errorf("the token logs in as %q, want its owner", created.PrincipalName)
		}
	}
	wantLoginToFail(t, "a wrong HMAC", n.Addr(), scram.Auth{User: token.User, Pass: "wrong", IsToken: true})
	wantLoginToFail(t, "a token as a password", n.Addr(), scram.Auth{User: token.User, Pass: token.Pass})
	wantLoginToFail(t, "a password as a token", n.Addr(), scram.Auth{User: "alice", Pass: "secret", IsToken: true})
	wantLoginToFail(t, "another authorization id", n.Addr(), scram.Auth{Zid: "bob", User: token.User, Pass: token.Pass, IsToken: true})
	wantLoginToFail(t, "a token on the peer listener", n.PeerAddr(), token)
}

func TestNewKeyChangesTheHMACs(t *testing.T) {
	t.Parallel()
	nodes := startTokenCluster(t)
	n := nodes[0]
	token, _ := createToken(n, nodes)
	n.stop()
	var err error
	n.cfg.Node.Broker, err = metadata.NewBrokerConfig([]metadata.Config{
		{Name: "delegation.token.secret.key", Value: "new"}, {Name: metadata.AuthorizerConfig, Value: n.cfg.Node.Broker.Text(metadata.AuthorizerConfig)},
	})
	check(t, err)
	start(n)
	awaitReady(n)

	wantLoginToFail(t, "the old key's HMAC", n.Addr(), token)
	described := n.asOwner(&kmsg.DescribeDelegationTokenRequest{Version: 1}).(*kmsg.DescribeDelegationTokenResponse)
	token.Pass = base64.StdEncoding.EncodeToString(described.TokenDetails[0].HMAC)
	n.connect(token.AsSha256Mechanism())
}

func TestExpiredTokenEndsItsConnections(t *testing.T) {
	t.Parallel()
	nodes := startTokenCluster(t)
	for i, periodMillis := range []int64{-1, 0, 200} {
		token, hmac := createToken(nodes[i], nodes)
		idle := nodes[0].connect(token.AsSha256Mechanism())
		resp := nodes[i].asOwner(&kmsg.ExpireDelegationTokenRequest{Version: 1, HMAC: hmac, ExpiryPeriodMillis: periodMillis})
		check(t, kerr.ErrorForCode(resp.(*kmsg.ExpireDelegationTokenResponse).ErrorCode))
		if _, err := idle.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("period %d: reading the token's connection returns %v, want its end", periodMillis, err)
		}
		wantLoginToFail(t, "an expired token", nodes[0].Addr(), token)
	}
}
