package verifycmd

import (
	"fmt"
	"slices"
	"time"

	"github.com/pawlbroker/pawl/linearizability/history"
)

// outage is a time in which a partition or a group acknowledged no write. It lasts from the call of a write until
// the next acknowledgement, or until the end of the history.
type outage struct {
	Of          string `json:"of"`
	StartMillis int64  `json:"start_ms"`
	Millis      int64  `json:"ms"`
}

func (o *outage) String() string {
	return fmt.Sprintf("Longest outage: %.3fs without an acknowledged write to %s, from %.3fs",
		float64(o.Millis)/1000, o.Of, float64(o.StartMillis)/1000)
}

// longestOutage returns nil for a history without writes.
func longestOutage(h *history.History) (longest *outage) {
	target := func(o *history.Operation) string {
		switch {
		case o.Kind == history.Append:
			return o.Partition.String()
		case o.Kind == history.Commit && o.Txn == 0:
			return "group " + o.Group
		}
		return ""
	}
	var end history.Time
	acknowledged := map[string][]history.Time{}
	for i := range h.Operations {
		o := &h.Operations[i]
		if end = max(end, o.Call); o.Return != history.Never {
			end = max(end, o.Return)
		}
		if of := target(o); of != "" && o.Outcome == history.OK {
			acknowledged[of] = append(acknowledged[of], o.Return)
		}
	}
	for _, times := range acknowledged {
		slices.Sort(times)
	}
	for i := range h.Operations {
		o := &h.Operations[i]
		of, until := target(o), end
		if next, _ := slices.BinarySearch(acknowledged[of], o.Call); next < len(acknowledged[of]) {
			until = acknowledged[of][next]
		}
		if millis := time.Duration(until - o.Call).Milliseconds(); of != "" && (longest == nil || millis > longest.Millis) {
			longest = &outage{shorten(of), time.Duration(o.Call).Milliseconds(), millis}
		}
	}
	return longest
}
