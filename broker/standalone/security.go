package standalone

import (
	"log/slog"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/security"
)

func (c *Config) loadSecurity(store security.SCRAMStore, log *slog.Logger) (*security.Node, error) {
	o := security.Options{Properties: c.Security, Clustered: !c.Cluster.alone(c.Node.ID), SCRAM: store, Log: log}
	o.DeniesByDefault = c.Node.Broker.Text("authorizer.class.name") != "" && !c.Node.Broker.Bool("allow.everyone.if.no.acl.found")
	for _, l := range c.clientListeners() {
		o.Listeners = append(o.Listeners, strings.ToUpper(l.Name))
	}
	node, err := security.New(o)
	if err == nil && c.plaintextControllers {
		node.Peer.UsePlaintextWith(c.Cluster.controllerAddrs())
	}
	return node, err
}

// Security returns the node's TLS and SASL configuration.
func (b *Broker) Security() *security.Node { return b.security }

// scramStore reads SCRAM credentials from the node's latest metadata image.
type scramStore struct {
	node        *watched
	directoryID string
}

// Lookup implements security.SCRAMStore.
func (s scramStore) Lookup(mechanism, user string) (security.SCRAMCredential, bool) {
	_, image, _ := s.node.look()
	for _, m := range []metadata.SCRAMMechanism{metadata.SCRAMSHA256, metadata.SCRAMSHA512} {
		if c, ok := image.SCRAMCredential(user, m); ok && m.String() == mechanism {
			return security.SCRAMCredential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}, true
		}
	}
	return security.SCRAMCredential{}, false
}

// Decoy implements security.SCRAMStore. The secret is made of directory ids, which are
// random, outlast restarts and are not shown to unauthenticated clients. A registered one
// has only 31 bits, so it takes several, or the full id of a single node.
func (s scramStore) Decoy(mechanism string) (secret []byte, like security.SCRAMCredential) {
	_, image, _ := s.node.look()
	for b := range image.Brokers() {
		if secret = append(secret, b.Directory[:]...); len(secret) == 3*len(b.Directory) {
			break
		}
	}
	if image.BrokerCount() < 2 {
		secret = append(secret, s.directoryID...)
	}
	for c := range image.SCRAMCredentials() {
		if c.Mechanism.String() == mechanism {
			return secret, security.SCRAMCredential{Salt: c.Salt, Iterations: int(c.Iterations)}
		}
	}
	return secret, like
}
