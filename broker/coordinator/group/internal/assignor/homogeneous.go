package assignor

// assignHomogeneous is the uniform assignor for members with identical subscriptions. It starts with each
// member owning its previous partitions. Afterwards the members' loads, that is, their partition counts,
// differ by at most one, and as few partitions as possible have moved. Unassigned partitions are dealt
// round-robin, which spreads each topic over many members.
//
// It costs O(partitions + members).
func (w *workspace) assignHomogeneous() {
	numMembers := int32(len(w.Members))
	// w.owner has one entry per partition. Every member gets quota partitions, and extra of them get one
	// more.
	quota := int32(len(w.owner)) / numMembers
	extra := int32(len(w.owner)) % numMembers

	// limit is each member's final load. The larger limits go first to members that already have more
	// than the quota, so that fewer partitions move.
	limit := make([]int32, numMembers)
	for m := range limit {
		limit[m] = quota
		if w.load[m] > quota && extra > 0 {
			limit[m]++
			extra--
		}
	}
	for m := range limit {
		if limit[m] == quota && extra > 0 {
			limit[m]++
			extra--
		}
	}
	w.revokeSurplus(limit)

	// Deal the unassigned partitions in rounds to the members that are below their limits.
	unfilled := make([]int32, 0, numMembers)
	for m := range limit {
		if w.load[m] < limit[m] {
			unfilled = append(unfilled, int32(m))
		}
	}
	next := 0
	for p, owner := range w.owner {
		if owner != unassigned {
			continue
		}
		if next == len(unfilled) {
			// A round has ended. Drop the members that have reached their limits.
			next = 0
			kept := unfilled[:0]
			for _, m := range unfilled {
				if w.load[m] < limit[m] {
					kept = append(kept, m)
				}
			}
			unfilled = kept
		}
		w.assign(int32(p), unfilled[next])
		next++
	}
}

// revokeSurplus unassigns the partitions that each member has beyond its limit.
func (w *workspace) revokeSurplus(limit []int32) {
	for m := range limit {
		if w.load[m] <= limit[m] {
			continue
		}
		seen := int32(0)
		w.eachOwned(int32(m), func(p int32) bool {
			// If two members list the same previous partition, only the first has retained it.
			if w.owner[p] != int32(m) {
				return true
			}
			seen++
			if seen > limit[m] {
				w.unassign(p)
			}
			return true
		})
	}
}
