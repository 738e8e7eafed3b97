package controller

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/metadata/impact"
	"github.com/pawlbroker/pawl/broker/wire"
)

// UnregisterBroker
//
// Behavior:
//   - An unknown broker is BROKER_ID_NOT_REGISTERED.
//   - An unfenced broker is INVALID_REQUEST, because it may be a leader and would
//     register again. Kafka instead moves its leaderships away.
//   - The broker leaves all ISRs and ELRs, because the controller could not tell whether
//     a broker that returns with its id has the same disk. The request is therefore
//     INVALID_REQUEST while the broker is the only replica with all committed records of
//     a partition. The operator can delete that topic, or reassign the partition and run
//     an unclean election.
//   - If the broker's defaults keep the most, the cluster retains them.
//   - The broker stays in the replica lists until its partitions are reassigned.

func init() { handle((*Controller).UnregisterBroker) }

// UnregisterBroker removes the registration of a broker that has left permanently.
func (c *Controller) UnregisterBroker(image metadata.Image, req *kmsg.UnregisterBrokerRequest) Result {
	resp := kmsg.NewPtrUnregisterBrokerResponse()
	resp.Version = req.Version
	s := c.newSequence(image)
	effects, err := c.unregisterSafely(s, metadata.NodeID(req.BrokerID))
	if err != nil {
		resp.ErrorCode, resp.ErrorMessage = wire.Code(err), wire.Message(err)
		return Result{Response: resp}
	}
	if wire.AsksForEffects(&req.UnknownTags) {
		setEffects(&resp.UnknownTags, effects)
	}
	return s.result(resp)
}

// unregisterSafely is s.unregister, but shortens no retention.
func (c *Controller) unregisterSafely(s *sequence, node metadata.NodeID) ([]impact.Effect, error) {
	before := s.image
	if err := s.unregister(node); err != nil {
		return nil, err
	}
	const now = true // the trash holds no static retention
	retained := applied(before, s.records...).RetainDefaults(before)
	s.prepend(retained...)
	s.applyToImage(s.records...)
	effects := c.defaultsEffects(before, s.image, now)
	if len(retained) > 0 {
		const note = "the cluster keeps the retention of node %d, which is longer than that of the others; see pawl cluster health"
		effects = append(effects, impact.Effect{Reason: fmt.Sprintf(note, node)})
	}
	return effects, nil
}

// unregister adds the records that remove a fenced node from all ISRs and ELRs, and delete its
// registration and its role, cordon and listeners. The ELR holds the eligible leader replicas (KIP-966):
// those outside the ISR that have all committed records.
func (s *sequence) unregister(node metadata.NodeID) error {
	broker, ok := s.image.Broker(node)
	switch {
	case !ok:
		return fmt.Errorf("%w: %d", metadata.ErrBrokerNotRegistered, node)
	case !broker.Fenced:
		return fmt.Errorf("%w: broker %d is still running; stop it first", metadata.ErrInvalidRequest, node)
	}
	removed := []metadata.NodeID{node}
	for p := range s.image.PartitionsOf(node) {
		to := *p
		to.ISR, to.ELR = without(p.ISR, removed), without(p.ELR, removed)
		if isMember := len(to.ISR)+len(to.ELR) < len(p.ISR)+len(p.ELR); isMember && !p.CanSpare(node) {
			const onlyComplete = true
			return fmt.Errorf("%w: %s", metadata.ErrInvalidRequest, impact.RemoveReplica(impactOf(s.image, p), int32(node), onlyComplete)[0])
		}
		// Declare the node's log lost, so that the change does not keep it as a candidate for leader.
		s.addChange(p, to, electionOnline, incompleteReplica{node: node, logLost: true})
	}
	s.records = append(s.records, &metadata.UnregisterBroker{Node: node})
	removeNodeConfigs(s, node)
	return nil
}
