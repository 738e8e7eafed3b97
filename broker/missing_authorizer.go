package broker

import (
	"errors"
	"fmt"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// ErrMissingAuthorizer stops a broker that would serve every client, in a cluster whose other nodes enforce ACLs.
var ErrMissingAuthorizer = errors.New("this node lacks " + metadata.AuthorizerConfig)

// checkAuthorizer returns ErrMissingAuthorizer if the node must not serve clients. It is called after metadata changes.
//
// The node decides when it joins. The voters of a new cluster register in any order, so the decision is final only once
// all have. From then on the node keeps running, so that a rolling restart can turn ACLs on.
func (c *cluster) checkAuthorizer() error {
	_, isSet := c.cfg.Broker.StaticValue(metadata.AuthorizerConfig)
	if isSet || c.cfg.Role == metadata.ControllerRole || c.authorizerChecked || !c.membership.Joined() {
		return nil
	}
	if enforcing, _ := c.image().Authorizers(); len(enforcing) > 0 {
		return fmt.Errorf("%w, so it would serve what the ACLs deny on node %d; give it that node's authorizer settings, "+
			"or an empty %s to accept that", ErrMissingAuthorizer, enforcing[0], metadata.AuthorizerConfig)
	}
	for _, voter := range c.quorum().AppendVoters(nil) {
		if _, isRegistered := c.image().Broker(metadata.NodeID(voter)); !isRegistered {
			return nil
		}
	}
	c.authorizerChecked = true
	return nil
}
