package standalone

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security/securitytest"
)

func controllerClient(t *testing.T, b *Broker, settings props) *kgo.Broker {
	return secureClient(t, b, settings, kgo.SeedBrokers(b.PeerAddr()), kgo.RequestRetries(0)).SeedBrokers()[0]
}

func describeControllers(t *testing.T, client *kgo.Broker) (*kmsg.DescribeClusterResponse, error) {
	resp, err := (&kmsg.DescribeClusterRequest{EndpointType: 2}).RequestWith(t.Context(), client)
	if err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

func TestControllerListenerAppliesACLs(t *testing.T) {
	ca := securitytest.NewCA()
	for name, x := range map[string]struct {
		server props
		client func(user string) props
	}{
		"SSL": {
			merged(certificate(ca, "node"), props{"listener.security.protocol.map": "CONTROLLER:SSL"}),
			func(user string) props { return certificate(ca, user) },
		},
		"SASL": {
			props{"listener.security.protocol.map": "CONTROLLER:SASL_PLAINTEXT", "sasl.mechanism.controller.protocol": "PLAIN",
				"sasl.jaas.config": plainModule + "username=node password=p user_admin=p user_alice=p;"},
			func(user string) props {
				return merged(password("PLAIN", user, "p"), props{"security.protocol": "SASL_PLAINTEXT"})
			},
		},
	} {
		start := func(settings ...metadata.Config) *Broker {
			cfg := secureConfig(t, x.server, "PLAINTEXT")
			cfg.Cluster.Listen = "127.0.0.1:0"
			var err error
			if cfg.Node.Broker, err = metadata.NewBrokerConfig(settings); err != nil {
				t.Fatal(err)
			}
			b := startSecure(t, cfg)
			<-b.Ready()
			return b
		}
		authorizer := metadata.Config{Name: "authorizer.class.name", Value: "org.apache.kafka.metadata.authorizer.StandardAuthorizer"}
		superUsers := metadata.Config{Name: "super.users", Value: "User:admin;User:CN=admin"}

		b := start(authorizer, superUsers)
		resp, err := describeControllers(t, controllerClient(t, b, x.client("admin")))
		if err != nil || resp.ControllerID != 1 || len(resp.Brokers) != 1 || joinAddress(resp.Brokers[0].Host, resp.Brokers[0].Port) != b.PeerAddr() {
			t.Errorf("%s: super user: got %+v, %v", name, resp, err)
		}
		for _, user := range []string{"alice", "node"} {
			client := controllerClient(t, b, x.client(user))
			if _, err := describeControllers(t, client); !errors.Is(err, kerr.ClusterAuthorizationFailed) {
				t.Errorf("%s: DescribeCluster as %s: %v", name, user, err)
			}
			if resp, err := new(kmsg.UnregisterBrokerRequest).RequestWith(t.Context(), client); err != nil || resp.ErrorCode != kerr.ClusterAuthorizationFailed.Code {
				t.Errorf("%s: UnregisterBroker as %s: %+v, %v", name, user, resp, err)
			}
		}
		if _, err := describeControllers(t, controllerClient(t, b, props{"security.protocol": "PLAINTEXT"})); err == nil {
			t.Errorf("%s: served an unauthenticated client", name)
		}
		asNode := merged(x.server, props{"sasl.jaas.config": plainModule + "username=admin password=p;"})
		if name == "SSL" {
			asNode = merged(x.server, certificate(ca, "admin"), props{"pawl.peer.principals": "User:CN=node"})
			delete(asNode, "security.protocol")
		}
		if err := probeAs(t, b, asNode); err == nil || !strings.Contains(err.Error(), "admin is not in pawl.peer.principals") {
			t.Errorf("%s: a super user's peer handshake: %v", name, err)
		}

		// Unless ACLs deny by default, only the principals of nodes get in.
		for _, b := range []*Broker{start(), start(authorizer, metadata.Config{Name: "allow.everyone.if.no.acl.found", Value: "true"})} {
			if _, err := describeControllers(t, controllerClient(t, b, x.client("alice"))); err == nil {
				t.Errorf("%s: served a principal that no ACL limits", name)
			}
			if _, err := describeControllers(t, controllerClient(t, b, x.client("node"))); err != nil {
				t.Errorf("%s: the node's principal: %v", name, err)
			}
		}
	}
}

func TestMetaPropertiesHasTheVoterDirectoryID(t *testing.T) {
	cfg := secureConfig(t, nil, "PLAINTEXT")
	cfg.Cluster.Listen = "127.0.0.1:0"
	var ownIDs []string
	for range 2 {
		b := startSecure(t, cfg)
		req := &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}}}
		resp, err := req.RequestWith(t.Context(), controllerClient(t, b, props{"security.protocol": "PLAINTEXT"}))
		if err != nil {
			t.Fatal(err)
		}
		want := "\ndirectory.id=" + metadata.TopicID(resp.Topics[0].Partitions[0].CurrentVoters[0].ReplicaDirectoryID).String() + "\n"
		waitUntil(t, want, func() bool {
			text, _ := os.ReadFile(filepath.Join(cfg.DataDir, "meta.properties"))
			return strings.Contains(string(text), want)
		})
		ownIDs = append(ownIDs, b.metadataDir.DirectoryID)
		if err := b.Shutdown(); err != nil {
			t.Fatal(err)
		}
	}
	if ownIDs[0] != ownIDs[1] {
		t.Errorf("the id that seeds SCRAM decoys changed: %v", ownIDs)
	}
}
