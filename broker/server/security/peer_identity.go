package security

// This file keeps applications from passing for nodes where one CA issues the certificates of both, and the peer listener
// derives principals in another way than a client listener.

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
)

// certificateListeners returns the TLS configurations under which a certificate identifies a client.
func (n *Node) certificateListeners() []*TLS {
	all := []*TLS{n.httpTLS}
	for _, l := range n.Listeners {
		if !l.Protocol.SASL() {
			all = append(all, l.tls)
		}
	}
	// A dedicated controller may have the settings of the brokers' listeners.
	for key := range n.options.Properties {
		if name, _, base := splitKey(key); n.isDedicatedController() && name != "" && base == principalSourceKey {
			s := settings{props: n.options.Properties, listener: name}
			t, _ := newServerTLS(s, s.get("ssl.client.auth"), n.options.Log) // nil if it lacks their files
			all = append(all, t)
		}
	}
	return slices.DeleteFunc(all, func(t *TLS) bool { return t == nil || t.base.ClientAuth == tls.NoClientCert })
}

func (t *TLS) trustsClient(chain []*x509.Certificate) bool {
	_, err := buildChain(chain, t.trustStore.get().pool, x509.ExtKeyUsageClientAuth)
	return err == nil
}

// checkWorkload rejects a certificate that has this node's principal only by a subject without a common name, while
// clients go by their URIs. A SPIFFE CA may give such a subject to every workload.
func (p *Peer) checkWorkload(principal string, chain []*x509.Certificate) error {
	t, cert := p.Listener.tls, chain[0]
	own := t.keyStore.get().pair.Leaf
	ownPrincipal, _ := t.principalOf(own) // checked when it was loaded
	hasSharedSubject := !t.mapsURI && principal == ownPrincipal && cert.Subject.CommonName == ""
	hasNodeURI := uriOf(cert) == uriOf(own) || slices.Contains(p.Listener.gate.Nodes, "User:"+uriOf(cert))
	goesByURI := func(client *TLS) bool { return client.mapsURI && client.trustsClient(chain) }
	if !hasSharedSubject || hasNodeURI || !slices.ContainsFunc(p.clientTLS, goesByURI) {
		return nil
	}
	return fmt.Errorf("the subject %.200q names no node, and the URI %.200q is not this node's; if it is another node's, add it to pawl.peer.principals as User:URI",
		subjectOf(cert), uriOf(cert))
}

// ownPrincipalWarnings warns if clients with different principals may all have this node's on the peer listener. Only the
// operator knows whether the CA issues such certificates to applications.
func (p *Peer) ownPrincipalWarnings() []string {
	chain := p.Listener.tls.ownCertificates()
	own, _ := p.Listener.tls.principalOf(chain[0])
	isListed := slices.Contains(splitList(p.Listener.settings.get("pawl.peer.principals"), ";"), own)
	for _, client := range p.clientTLS {
		asClient, _ := client.principalOf(chain[0])
		checksWorkload := client.mapsURI && !p.Listener.tls.mapsURI && chain[0].Subject.CommonName == ""
		if asClient != own && !isListed && !checksWorkload && client.trustsClient(chain) {
			return []string{fmt.Sprintf("listener %s trusts the nodes' CA, but derives other principals than the peer port, where a certificate that maps to %s "+
				"can join as a node; check that no application's does, and then list that principal in pawl.peer.principals",
				strings.ToUpper(client.trustStore.settings.listener), own)}
		}
	}
	return nil
}
