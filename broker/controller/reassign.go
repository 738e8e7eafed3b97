package controller

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// A reassignment moves a partition to other replicas without ever reducing the number of
// copies (KIP-455). While it is in progress, Replicas holds the target replicas in the
// requested order, followed by Removing. Once all target replicas are in sync, Removing
// is dropped from Replicas, and Adding and Removing are cleared. A tiered partition may also wait for
// its objects; see metadata.Image.AwaitsObjects. A reassignment that only removes replicas, or abandons one,
// waits for its metadata.Image.Verifier.
//
// A replica that is in both Adding and Removing is abandoned: it was being added by a
// reassignment that has been cancelled or replaced. It stays for a while because it may
// have been the leader recently, may have the only intact copy of a batch, or because too few
// other replicas have all committed records. It belongs to neither the original nor the target replicas, so a later
// cancellation still restores the original ones.

// targetReplicas returns the replicas that a partition has after its reassignment, if
// any.
func targetReplicas(p *metadata.Partition) []metadata.NodeID { return without(p.Replicas, p.Removing) }

// originalReplicas returns the replicas that a partition had before its reassignment, if any.
func originalReplicas(p *metadata.Partition) []metadata.NodeID { return without(p.Replicas, p.Adding) }

// restoredReplicas returns the original replicas for a cancellation. Their order is not stored, but a reassignment keeps
// the leader, so that was normally the first.
func restoredReplicas(p *metadata.Partition) []metadata.NodeID {
	original, leader := originalReplicas(p), []metadata.NodeID{p.Leader}
	return slices.Concat(intersect(leader, original), without(original, leader))
}

// completeReassignment returns p with its reassignment completed, if all target replicas
// are in sync. The removed replicas leave the ISR and the ELR. They may include the
// leader, so the caller must run an election and bump the epochs.
func completeReassignment(p metadata.Partition) (metadata.Partition, bool) {
	target := targetReplicas(&p)
	if !p.Reassigning() || len(target) == 0 || len(without(target, p.ISR)) > 0 {
		return p, false
	}
	if p.Quorum.Active() && len(p.Removing) > 0 { // the leader first lets the target replicas catch up
		return p, false
	}
	p.ISR = without(p.ISR, p.Removing)
	p.ELR = without(p.ELR, p.Removing)
	p.LastKnownELR = without(p.LastKnownELR, p.Removing)
	p.Replicas = target
	p.Adding, p.Removing = nil, nil
	return p, true
}

// dropAbandoned returns p without its abandoned replicas, if it has any and enough other
// replicas have all committed records. The caller must run an election and bump the
// epochs.
func dropAbandoned(image metadata.Image, p metadata.Partition) (metadata.Partition, bool) {
	abandoned := intersect(p.Adding, p.Removing)
	complete := intersect(abandoned, slices.Concat(p.ISR, p.ELR))
	if len(abandoned) == 0 || len(complete) > 0 && belowMinISRWithout(image, &p, abandoned, targetReplicas(&p)) {
		return p, false
	}
	p.Replicas = without(p.Replicas, abandoned)
	p.Adding = without(p.Adding, abandoned)
	p.Removing = without(p.Removing, abandoned)
	p.ISR = without(p.ISR, abandoned)
	p.ELR = without(p.ELR, abandoned)
	p.LastKnownELR = without(p.LastKnownELR, abandoned)
	return p, true
}

// belowMinISRWithout reports whether, without the removed nodes, the ISR and ELR of p
// together are smaller than min.insync.replicas, capped at the size of target. Under quorum
// commit, no member can be spared.
func belowMinISRWithout(image metadata.Image, p *metadata.Partition, removed, target []metadata.NodeID) bool {
	if p.Quorum.Active() && len(intersect(removed, slices.Concat(p.ISR, p.ELR))) > 0 {
		return true
	}
	return len(without(slices.Concat(p.ISR, p.ELR), removed)) < min(image.MinISR(p), len(target))
}

// afterHandover returns p with its reassignment completed or, failing that, without its abandoned replicas. It returns
// false if neither is possible yet. The result takes effect only after the handover, which is the wait for the leases
// of the departing replicas to expire: until then, a former leader among them may still serve reads.
func afterHandover(image metadata.Image, p *metadata.Partition) (metadata.Partition, bool) {
	if completed, ok := completeReassignment(*p); ok && !image.AwaitsObjects(p) {
		return completed, true
	}
	return dropAbandoned(image, *p)
}

// without returns the members of list that are not in other, or nil if there are none.
func without(list, other []metadata.NodeID) []metadata.NodeID {
	var remaining []metadata.NodeID
	for _, n := range list {
		if !slices.Contains(other, n) {
			remaining = append(remaining, n)
		}
	}
	return remaining
}
