package standalone

import (
	"fmt"
	"time"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/access/gate"
)

// tokenStore reads delegation tokens from the node's latest metadata image.
type tokenStore struct {
	delegation.Key
	node *observedNode
}

// Login implements security.TokenStore.
func (s tokenStore) Login(id string) (gate.Login, error) {
	_, image, _ := s.node.snapshot()
	t, ok := image.DelegationToken(id)
	if !ok {
		return gate.Login{}, fmt.Errorf("delegation token %s was removed, or has not reached this node yet", id)
	}
	return gate.TokenLogin(t.Owner, int64(t.Expires)-time.Now().UnixMilli())
}
