package broker_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
)

func authorizerOn(node metadata.NodeID) func(*broker.Config) {
	return onlySetting(node, metadata.AuthorizerConfig+"=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
}

func TestNodeWithoutAnAuthorizerRunsOnlyUntilItRestarts(t *testing.T) {
	w := sizedCluster(t, 3)
	enforcing, running, returning := w.nodes[1], w.nodes[2], w.nodes[3]
	createOn(w, "t", 3)
	w.produce("t", 0)
	returning.kill()
	enforcing.kill()
	w.options = append(w.options, authorizerOn(enforcing.id))
	enforcing.start()
	w.ready()
	elapse(w, time.Second)
	if nodes, _ := running.node.Image().Authorizers(); len(nodes) != 1 || running.down {
		t.Fatalf("nodes %v enforce ACLs, and the running node has stopped: %t", nodes, running.down)
	}

	returning.start() // its own metadata log has no authorizer
	returning.awaitStop(broker.ErrMissingAuthorizer)
	if opened := returning.node.Table().Status(); len(opened) > 0 {
		t.Errorf("the node has opened %+v", opened)
	}
}

func TestNodeStopsIfTheLastVoterOfANewClusterHasAnAuthorizer(t *testing.T) {
	const last = 3
	w := newTestCluster(t, 3, 3, authorizerOn(last))
	w.onCall = func(_ metadata.NodeID, req kmsg.Request) bool {
		registration, ok := req.(*kmsg.BrokerRegistrationRequest)
		return ok && registration.BrokerID == last
	}
	first := w.nodes[1]
	w.until("node 1 serves", func() bool { _, ok := first.node.Ready(); return ok })
	w.onCall, w.nodes[2].wantStop = nil, broker.ErrMissingAuthorizer
	w.nodes[last].kill()
	w.nodes[last].start()
	first.awaitStop(broker.ErrMissingAuthorizer)
}

func TestDedicatedControllerNeedsNoAuthorizer(t *testing.T) {
	w := newTestCluster(t, 1, 2, authorizerOn(2), func(cfg *broker.Config) {
		if cfg.ID == 1 {
			cfg.Role = metadata.ControllerRole
		}
	})
	w.until("the broker serves", func() bool { _, ok := w.nodes[2].node.Ready(); return ok })
	controller := w.nodes[1]
	controller.kill()
	controller.start()
	w.until("the controller has joined", func() bool { _, ok := controller.node.Ready(); return ok || controller.down })
	if controller.down {
		t.Error("the controller has stopped")
	}
}
