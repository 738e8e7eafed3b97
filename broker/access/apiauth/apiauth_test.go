package apiauth

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
)

// Package broker tests the rules together with the handlers.
func TestEveryAPIHasARule(t *testing.T) {
	for a := range api.All() {
		if a.ACL.Public || a.ACL.Resource == authorizer.Cluster {
			continue
		}
		if _, ok := rules.Lookup(a.Key.Request()); !ok {
			t.Errorf("%s has no rule", a.Key.Name())
		}
	}
}

func TestAPIWithoutARuleIsDenied(t *testing.T) {
	r := &wire.Request{Body: &kmsg.VoteRequest{}}
	if d := NewChecker(metadata.BrokerConfig{}).Check(api.Lookup(r.Body.Key()), r, nil, metadata.Image{}); d.Request != nil {
		t.Error("the request reaches its handler")
	}
}
