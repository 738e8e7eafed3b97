package workload

// This file has a tiered topic for the scenario in which the metadata quorum is lost and rebuilt from one node. The
// scenario has the topic's records uploaded at a time that this node's metadata does not cover. The rebuilt cluster
// must still find them in the object store.

import (
	"maps"
	"strings"

	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/sim/internal/client/keyed"
)

var recoveryTopic = keyed.Topic{Name: "tiered-recovered"}

// CreateRecoveryTopic creates a tiered topic that keeps its records on disk, if the run can have one.
func (s *Set) CreateRecoveryTopic() {
	if s.Config.Tiering.Percent == 0 || s.LivenessWaived() {
		return
	}
	configs := maps.Clone(uploadEverything)
	configs["local.retention.ms"], configs["local.retention.bytes"] = "-1", "-1"
	(&tieringWorkload{set: s}).createAndProduce(recoveryTopic, configs)
	s.AwaitConvergence()
}

// HasRecoveryTopic reports whether CreateRecoveryTopic has created the topic.
func (s *Set) HasRecoveryTopic() bool {
	_, exists := s.Check.Newest().Topic(recoveryTopic.Name)
	return exists
}

// UploadRecoveryTopic has the topic's records uploaded and removed from the disks, if it exists. It does not wait for that.
func (s *Set) UploadRecoveryTopic() {
	if s.HasRecoveryTopic() {
		s.command(recoveryTopic.AlterConfigsRequest(uploadEverything))
	}
}

// AwaitTiersSettled waits until uploads and retention have nothing left to do in any tiered partition.
func (s *Set) AwaitTiersSettled() { (&tieringWorkload{set: s}).awaitSettled() }

// retireLostClaims does what `pawl recover store` does after the recovery of a quorum. In any other run, all claims
// must be the cluster's own.
func (s *Set) retireLostClaims() {
	lineage := storeclaim.LineageOf(s.Check.Newest())
	for _, key := range s.Objects.Keys() {
		claims := storeclaim.ParseLineage(strings.TrimPrefix(key, storeclaim.Prefix)).Runs
		if s.Check.HasLostQuorum() && len(lineage.Foreign(claims)) > 0 {
			s.Objects.Set(key, nil)
		}
	}
}
