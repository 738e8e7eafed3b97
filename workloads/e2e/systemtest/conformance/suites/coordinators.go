package suites

import (
	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

func init() {
	register(d.Suite{Name: "coordinators", Weight: 1, Run: findCoordinators})
}

// findCoordinators sends FindCoordinator requests for groups (type 0), transactions (1), and
// unsupported or invalid key types.
func findCoordinators(s *d.Sequence) {
	key := func() string { return d.Mostly(s, s.Name(d.Pick(s, "a", "b")), "", "a:b:c") }
	for range 50 {
		req := d.New[kmsg.FindCoordinatorRequest](s)
		req.CoordinatorType = d.Mostly(s, d.Pick[int8](s, 0, 1), 2, 3, -1)
		req.CoordinatorKey = key()
		req.CoordinatorKeys = d.RandomSlice(s, 1, 3, key)
		if s.Chance(20) {
			s.Mutate(req)
		}
		s.Send(req)
	}
}
