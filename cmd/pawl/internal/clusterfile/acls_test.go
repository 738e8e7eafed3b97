package clusterfile

import (
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
)

// aclBroker rejects the ACLs on the topic "rejected".
type aclBroker struct{ requested []string }

func (b *aclBroker) Request(_ int32, req kmsg.Request) (kmsg.Response, error) {
	resp := &kmsg.CreateACLsResponse{}
	for _, c := range req.(*kmsg.CreateACLsRequest).Creations {
		var result kmsg.CreateACLsResponseResult
		if c.ResourceName == "rejected" {
			result.ErrorCode = kerr.InvalidRequest.Code
		}
		b.requested, resp.Results = append(b.requested, c.ResourceName), append(resp.Results, result)
	}
	return resp, nil
}

func TestRejectedDenialIsNamedAndHoldsBackTheGrants(t *testing.T) {
	want, err := parse(strings.NewReader(`acls:
  - {principal: u, allow: read, topic: granted}
  - {principal: u, deny: read, topic: first}
  - {principal: u, deny: read, topic: rejected}
  - {principal: u, deny: read, topic: third}` + end))
	must(t, err)
	broker := &aclBroker{}
	p := &plan{
		cluster: &cluster{Admin: kclient.Admin{Client: &kclient.Client{Runtime: kclient.Immediate{}, Transport: broker}}},
		want:    want, have: &snapshot{spec: spec{acls: map[acl]int{}}},
	}
	p.planACLs()
	const validateOnly = false
	done, err := p.run(validateOnly, func(string) {})
	if done != 2 || err == nil || !strings.HasPrefix(err.Error(), "line 4: ") {
		t.Errorf("%d changes are done, with the error %v; want 2, and line 4", done, err)
	}
	if !slices.Equal(broker.requested, []string{"first", "rejected", "third"}) {
		t.Errorf("the broker has got the ACLs on %v, want only the denials", broker.requested)
	}
}
