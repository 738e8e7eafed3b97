package operator

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

// inherits checks a setting of orders on every node.
func (w *world) inherits(name, want string) {
	w.pass(3 * time.Second)
	for _, s := range w.seen.topics["orders"].settings {
		if s[name] != want {
			w.fail(done, "a node has %s=%s, want %s", name, s[name], want)
		}
	}
}

// endDifference runs the commands that defaults-differ advises, until the notice ends.
func (w *world) endDifference() {
	advice := regexp.MustCompile(`run pawl (cluster config [^"]+)`)
	for round := 0; ; round++ {
		w.pass(3 * time.Second)
		said := w.query(w.site, "cluster health --json").output()
		if round > 0 && !strings.Contains(said, string(health.DefaultsDiffer)) {
			return
		}
		match := advice.FindStringSubmatch(said)
		if match == nil || round == 4 {
			w.fail(adviceWorks, "round %d of the advice: %s", round, said)
		}
		w.must(match[1])
	}
}

func TestAMoveChangesNoRetention(t *testing.T) {
	regression(t, func(w *world) {
		w.must("cluster config --node 1 --set log.retention.ms=-1", "topic create orders --replication 1", "cluster move orders 0 --to 1")
		w.says(w.site, 0, `keep log.retention.ms=-1`, "cluster config --node 2 --set log.retention.ms=2000 --now")
		w.fill("orders", 30*24*time.Hour, 3, 0)
		w.must("cluster move orders 0 --to 2")
		w.inherits("retention.ms", "-1")
		w.endDifference()
		w.inherits("retention.ms", "-1")
	})
}

func TestUnregisteringChangesNoRetention(t *testing.T) {
	regression(t, func(w *world) {
		nodes := w.site.running()
		w.stopNodes(true, nodes...)
		w.site.settings = slices.Concat(w.site.settings, []string{"offsets.retention.minutes=10080"}) // the default has no limit
		w.startNodes(nodes...)
		w.must("topic create orders --replication 3")
		n := w.site.spares()[0]
		n.settings = []string{"log.retention.ms=-1", "offsets.retention.minutes=99999"}
		w.startNodes(n)
		w.faulted = true // the retention has risen
		w.check()
		w.fill("orders", 30*24*time.Hour, 3, 0)
		w.stopNodes(true, n)
		n.member = false
		w.says(w.site, 0, "keeps the retention", fmt.Sprint("cluster unregister ", n.id))
		w.inherits("retention.ms", "-1")
		w.says(w.site, 0, "99999", "cluster config --node 1")
		w.says(w.site, 0, "committed offsets are deleted", "cluster config --delete offsets.retention.minutes --dry-run")
		w.endDifference()
		w.inherits("retention.ms", "604800000")
	})
}
