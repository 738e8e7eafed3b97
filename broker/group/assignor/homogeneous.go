package assignor

// level is for members that all subscribe to the same: nobody has more than one
// partition more than another, and as few partitions as possible move. What is given
// away goes around, so that the partitions of a topic go to many members.
//
// It costs O(partitions + members).
func (w *work) level() {
	n := int32(len(w.Members))
	quota, extra := int32(len(w.owner))/n, int32(len(w.owner))%n // extra members have one more
	most := make([]int32, n)
	for m := range most {
		most[m] = quota
		if w.load[m] > quota && extra > 0 {
			most[m]++
			extra--
		}
	}
	for m := range most {
		if most[m] == quota && extra > 0 {
			most[m]++
			extra--
		}
	}
	w.trim(most)
	unfilled := make([]int32, 0, n)
	for m := range most {
		if w.load[m] < most[m] {
			unfilled = append(unfilled, int32(m))
		}
	}
	next := 0
	for p, owner := range w.owner {
		if owner != nobody {
			continue
		}
		if next == len(unfilled) {
			next = 0
			kept := unfilled[:0]
			for _, m := range unfilled {
				if w.load[m] < most[m] {
					kept = append(kept, m)
				}
			}
			unfilled = kept
		}
		w.give(int32(p), unfilled[next])
		next++
	}
}

// trim takes partitions from whoever has more than most.
func (w *work) trim(most []int32) {
	for m := range most {
		if surplus := w.load[m] - most[m]; surplus > 0 {
			kept := int32(0)
			w.eachOwned(int32(m), func(p int32) bool {
				if w.owner[p] != int32(m) {
					return true
				}
				if kept++; kept > most[m] {
					w.take(p)
				}
				return true
			})
		}
	}
}
