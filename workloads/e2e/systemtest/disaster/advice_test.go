package disaster

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

// adviceIn returns the arguments of the pawl command that text advises, with a placeholder filled in.
func adviceIn(t *testing.T, text, pattern, placeholder, value string) []string {
	t.Helper()
	match := regexp.MustCompile("pawl (" + pattern + ")").FindStringSubmatch(text)
	if match == nil {
		t.Fatalf("no pawl %s in:\n%s", pattern, text)
	}
	return strings.Fields(strings.Replace(match[1], placeholder, value, 1))
}

func TestGroupSeeksBackAfterTheLogEndIsLost(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "pawl.monitor.interval.ms=200")
	n := c.Nodes[0]
	c.Start()
	c.CreateTopic("orders", 1, "segment.bytes=250") // three batches each
	values := produceOneByOne(t, c, "orders", 6)
	c.MustRun("consume", "orders", "--group", "billing", "--count", "6")
	lastSegment, _ := locateValue(t, n, values[3])
	n.Kill()
	storeDamages["journal missing"](t, n)
	must(t, os.Remove(lastSegment))

	plan := c.MustRun(recoverLogs(n, "--yes")...)
	c.Start()
	after := produceValues(t, c, "orders", "after", 4) // at offsets 3 to 6
	c.AwaitOutput(`"committed":6,"end":7`, "group", "describe", "billing", "--json")
	c.MustRun(adviceIn(t, plan, `group seek GROUP --topic orders [^;\n]*`, "GROUP", "billing")...)
	if got := c.MustRun("consume", "orders", "--group", "billing", "--count", "4"); got != strings.Join(after, "\n")+"\n" {
		t.Errorf("the group reads %q, want %q", got, after)
	}
}

// TestSoleEligibleReplicaIsOffline loses a segment that the leader wrote while it was alone in the ISR.
func TestSoleEligibleReplicaIsOffline(t *testing.T) {
	t.Parallel()
	c := newCluster(t, 1, "pawl.monitor.interval.ms=200")
	c.Nodes[0].Settings = append(c.Nodes[0].Settings, "pawl.peer.listen="+c.Nodes[0].PeerAddr)
	c.Start()
	follower, leader := c.Join(c.Nodes[:1], "pawl.monitor.interval.ms=200"), c.Join(c.Nodes[:1], "pawl.monitor.interval.ms=200")
	c.CreateTopic("orders", 1, "min.insync.replicas=1", "segment.bytes=250")
	placeOn(t, c, "orders", leader.ID, follower.ID)
	replicated := produceOneByOne(t, c, "orders", 3)
	follower.Stop()
	c.AwaitPartition("orders", 0, func(p kadm.PartitionDetail) bool { return len(p.ISR) == 1 })
	segment, _ := locateValue(t, leader, produceValues(t, c, "orders", "unreplicated", 5)[0])
	leader.Stop()
	must(t, os.Remove(segment))
	leader.Start()
	follower.Start()

	awaitAdvice(t, c, "no other replica is known to be complete")
	health, _ := c.Run("cluster", "health") // it exits with 1
	c.MustRun(adviceIn(t, health, `cluster elect orders 0 --unclean --replica NODE`, "NODE", fmt.Sprint(follower.ID))...)
	c.AwaitPartition("orders", 0, func(p kadm.PartitionDetail) bool { return p.Leader == follower.ID })
	expectValues(t, c, "orders", append(replicated, produceValues(t, c, "orders", "after", 1)...))
	c.AwaitInSync("orders")
	awaitHealthy(t, c)
}
