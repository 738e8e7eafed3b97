package host

import (
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pawlbroker/pawl/broker"
)

func TestRoundOfADelivererCanEndTheNodeOrSetItsTimer(t *testing.T) {
	stopped := errors.New("stopped")
	for name, c := range map[string]struct {
		step func(*node)
		want error
	}{
		"stop":  {func(n *node) { n.env.Stop(stopped) }, stopped},
		"panic": {func(*node) { panic("bug") }, ErrCrashed},
		"timer": {func(n *node) { n.wake = n.env.Clock.Now().Add(time.Second) }, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			handled := false
			h := start(config(t), func(n *node, ev broker.Event) {
				switch ev.(type) {
				case broker.Shutdown:
					handled = true
					c.step(n)
				case broker.Wake:
					n.env.Stop(nil)
				}
			})
			for range minCalmRounds {
				h.Deliver(broker.ConnClosed{})
				synctest.Wait()
			}
			if h.Deliver(broker.Shutdown{}); !handled {
				t.Errorf("%s: Deliver did not run the idle loop", name)
			}
			if err := h.Wait(); !errors.Is(err, c.want) {
				t.Errorf("%s: ended with %v, want %v", name, err, c.want)
			}
		})
	}
}
