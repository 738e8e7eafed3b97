package quorumcontroller

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// withBootstrapUsers adds the configured SCRAM credentials to the records of a registration or
// heartbeat. It does so only if the cluster has never had a credential, so a deleted user stays deleted.
func (o *Runtime) withBootstrapUsers(batches [][]metadata.Record) [][]metadata.Record {
	image := o.log.ProposedImage()
	if len(o.cfg.BootstrapUsers) == 0 || image.HadSCRAMCredentials() {
		return batches
	}
	// No records can be proposed during a leadership transfer, and several batches must not be merged into
	// one. In both cases a later heartbeat adds the credentials.
	if !o.log.Quorum().AcceptsProposals() || len(batches) > 1 {
		return batches
	}
	records := slices.Concat(batches...)
	for _, user := range o.cfg.BootstrapUsers {
		records = append(records, &user)
	}
	return [][]metadata.Record{records}
}
