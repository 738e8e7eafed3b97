package replica_test

import (
	"testing"

	"github.com/pawlbroker/pawl/broker/controller"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/partition/replica"
)

func TestElectionGraceOutlastsEveryLease(t *testing.T) {
	if grace := controller.NewSessionsConfig(1, metadata.BrokerConfig{}).Grace; replica.ElectionGrace < grace {
		t.Fatalf("electionGrace is %v, but a lease may last %v by another node's clock", replica.ElectionGrace, grace)
	}
}
