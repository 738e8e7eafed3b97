package monitor

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestBrokerWithoutAnAuthorizerIsReportedOnceACLsExist(t *testing.T) {
	const enforces = "defaults;" + metadata.AuthorizerConfig + "=org.apache.kafka.metadata.authorizer.StandardAuthorizer"
	c := newCluster(t, 1)
	report := func(node metadata.NodeID, defaults string) {
		c.apply(&metadata.ConfigureBroker{Node: metadata.ControllerStaticConfig, Name: metadata.NodeDefaultsConfig(node), Value: defaults})
	}
	expect := func(when string, want ...health.Resource) {
		var got []health.Resource
		for _, p := range c.nodes[1].Describe(c.input(c.nodes[1])).Problems {
			if p.Kind == health.Unprotected {
				got = append(got, p.Resource)
			}
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: %v are unprotected, want %v", when, got, want)
		}
	}
	report(1, enforces)
	report(2, "defaults")
	expect("without ACLs")
	c.apply(&metadata.ACLChange{ACL: metadata.ACL{
		ResourcePattern: metadata.ResourcePattern{Resource: kmsg.ACLResourceTypeTopic, Pattern: kmsg.ACLResourcePatternTypeLiteral, Name: "t"},
		Principal:       "User:a", Host: "*", Operation: kmsg.ACLOperationRead, Permission: kmsg.ACLPermissionTypeDeny,
	}})
	expect("with an ACL", nodeResource(2))
	report(1, "defaults")
	expect("without any authorizer")
}
