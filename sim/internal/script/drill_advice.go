package script

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/partition/tier/storeclaim"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/checker/lastcopy"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/sim/internal/cluster"
	"github.com/pawlbroker/pawl/storage/record"
)

const checkAdvice = "the advice of health works"

// maxRounds bounds how often the operator looks at health after a mistake.
const maxRounds = 12

// remedies lists the advice that the operator understands, most urgent first. A remedy gets the groups of one match of
// its pattern in a problem's next step. Where health offers a choice, the pattern matches several times.
var remedies = []struct {
	pattern *regexp.Regexp
	apply   func(d *drill, p health.Problem, groups []string)
}{
	{regexp.MustCompile(`to keep node (\d+)'s history`), chooseHistory},
	{regexp.MustCompile(`pawl cluster elect \S+ \d+ --unclean --replica (\d+)`), electReplica},
	{regexp.MustCompile(`accept data loss with pawl cluster elect`), electAny},
	{regexp.MustCompile(`pawl recover skip \S+ 0 (\d+)-(\d+)`), skipLost},
	{regexp.MustCompile(`restore an archived object`), restoreArchived},
	{regexp.MustCompile(`pawl recover store`), retireOtherClaims},
	{regexp.MustCompile(`stop node (\d+) and save the records`), dropStrayLogs},
}

// followAdvice does what health advises until the cluster is healthy, and checks the records before each step.
func followAdvice(d *drill) {
	var problems []health.Problem
	for range maxRounds {
		d.RunFor(noticeTime)
		d.checker.Check(d.copies())
		if d.Ended() {
			return
		}
		// Health is read first, since it must not depend on a consumer to notice a loss.
		var notices []health.Problem
		problems, notices = d.health()
		reported := slices.Concat(problems, notices)
		for _, t := range d.topics {
			checkReported(d, t.name, reported)
		}
		if !applyRemedies(d, reported) && len(problems) == 0 {
			return
		}
	}
	text := "health repeats its advice"
	for _, p := range problems {
		text += fmt.Sprintf("; %s %s: %s: %s", p.Kind, p.Name(), p.Text, p.Cause)
	}
	d.Check.Violate(checkAdvice, "%s", text)
}

// health returns what any of the nodes reports.
func (s *site) health() (problems, notices []health.Problem) {
	for _, m := range s.Machines {
		if m.Node != nil && m.Monitor != nil {
			problems = append(problems, m.Monitor.Status.Problems...)
			notices = append(notices, m.Monitor.Status.Notices...)
		}
	}
	for _, p := range slices.Concat(problems, notices) {
		s.Kernel.Trace.Line("admin", fmt.Sprintf("health: %s %s: %s; %s; %s", p.Kind, p.Name(), p.Text, p.Cause, p.NextStep))
	}
	return problems, notices
}

// checkReported reads a topic, unless health reports that it may be incomplete. Kept objects explain only their own records.
func checkReported(d *drill, topic string, reported []health.Problem) {
	if slices.ContainsFunc(reported, func(p health.Problem) bool { return explainsLoss(p, topic) }) {
		return
	}
	served, err := d.consume(topic)
	if slices.ContainsFunc(reported, func(p health.Problem) bool { return p.Kind == health.ObjectsKept && p.Topic == topic }) {
		maps.Copy(served, storeCopies(d.store))
	}
	d.checker.CheckServed(topic, served, err)
}

// explainsLoss reports whether a problem tells the operator that records of a topic may not be served.
func explainsLoss(p health.Problem, topic string) bool {
	switch p.Kind {
	case health.NoController, health.NodeFenced, health.StrayLog:
		return true
	case health.ObjectStoreFailing:
		return topic == tiered
	case health.NoLeader, health.UnderMinISR, health.ReplicaDiverged, health.RemoteLogFailing:
		return p.Topic == topic
	}
	return false
}

// applyRemedies applies the most urgent remedy that is advised, and reports whether there was one. An election is held
// for each topic that needs it.
func applyRemedies(d *drill, problems []health.Problem) bool {
	for _, remedy := range remedies {
		var topics []string
		for _, p := range problems {
			matches := remedy.pattern.FindAllStringSubmatch(p.NextStep, -1)
			if matches == nil || slices.Contains(topics, p.Topic) {
				continue
			}
			remedy.apply(d, p, pick(d.rng, matches...)[1:])
			if topics = append(topics, p.Topic); !strings.Contains(p.NextStep, "pawl cluster elect") {
				break
			}
		}
		if topics != nil {
			return true
		}
	}
	return false
}

func number(digits string) int64 {
	n, _ := strconv.ParseInt(digits, 10, 64) // a pattern has matched them
	return n
}

// chooseHistory ends a fork of the metadata in favor of either side.
func chooseHistory(d *drill, _ health.Problem, groups []string) {
	newer := d.Machine(metadata.NodeID(number(groups[0])))
	if d.oneIn(2) {
		d.note("the newer node's history is chosen")
		d.recoverQuorum(newer, slices.DeleteFunc(d.shuffledMachines(), func(m *cluster.Machine) bool { return m == newer }))
		return
	}
	d.note("the majority's history is chosen")
	d.replaceDisk(newer)
}

func (d *drill) replaceDisk(m *cluster.Machine) {
	d.stop(m)
	d.empty(m)
	d.start(m)
}

func dropStrayLogs(d *drill, _ health.Problem, groups []string) {
	if problems, _ := d.health(); len(problems) == 0 {
		d.note("stray logs are dropped")
		d.replaceDisk(d.Machine(metadata.NodeID(number(groups[0]))))
	}
}

// electReplica names the replica whose log stays. The cluster must then serve that log.
func electReplica(d *drill, p health.Problem, groups []string) {
	m := d.Machine(metadata.NodeID(number(groups[0])))
	d.note("a replica is chosen", p.Topic, m.Name)
	chosen := d.diskCopies(m)
	req := uncleanElection(p)
	wire.SetTag(&req.UnknownTags, wire.TagReplica, int64(m.NodeID()))
	d.giveUpOtherLogs(p.Topic, chosen, storeCopies(d.store))
	d.command(anyNode, req)
	d.RunFor(sweepInterval)
	served, err := d.consume(p.Topic)
	if ids := d.checker.Protected(p.Topic, func(id lastcopy.ID) bool { return chosen.Has(id) && !served.Has(id) }); err == nil && len(ids) > 0 {
		d.Check.Violate(checkAdvice, "the chosen replica's records are not served: %v of topic %s", ids, p.Topic)
	}
}

// electAny leaves the choice of the replica to the controller.
func electAny(d *drill, p health.Problem, _ []string) {
	d.note("an unclean election is requested", p.Topic)
	uploaded := storeCopies(d.store)
	var before []lastcopy.Copies
	for _, m := range d.Machines {
		before = append(before, d.diskCopies(m))
	}
	d.command(anyNode, uncleanElection(p))
	d.RunFor(taskInterval)
	if state := d.partition(p.Topic); state != nil && state.Leader != metadata.NoNode {
		d.giveUpOtherLogs(p.Topic, before[d.Machine(state.Leader).Index], uploaded)
	}
}

func uncleanElection(p health.Problem) *kmsg.ElectLeadersRequest {
	return kafka.ElectRequest(history.Partition{Topic: p.Topic, Index: *p.Partition}, kafka.Unclean, retryFor)
}

// giveUpOtherLogs releases what an unclean election gives up: the records that only the other replicas have.
func (d *drill) giveUpOtherLogs(topic string, elected, uploaded lastcopy.Copies) {
	d.checker.Release(topic, func(id lastcopy.ID) bool { return !elected.Has(id) && !uploaded.Has(id) })
}

func restoreArchived(d *drill, _ health.Problem, _ []string) {
	d.note("the archived objects are restored")
	clear(d.store.Archived)
}

// skipLost gives up a range of offsets. That releases no record that has a copy.
func skipLost(d *drill, p health.Problem, groups []string) {
	d.note("pawl recover skip runs", groups[0], groups[1])
	req := wire.SkipLostRequest(p.Topic, 0, record.Offset(number(groups[0])), record.Offset(number(groups[1])+1))
	req.TimeoutMillis = int32(retryFor.Milliseconds())
	d.command(p.Topic, req)
}

// retireOtherClaims lets the cluster delete objects again.
func retireOtherClaims(d *drill, p health.Problem, _ []string) {
	d.note("pawl recover store runs")
	claims, _ := storeclaim.List(d.store, storeclaim.Prefix) // the store has no faults
	for _, claim := range storeclaim.LineageOf(d.Machine(metadata.NodeID(*p.Node)).Node.Image()).Foreign(claims) {
		d.store.Set(claim.Key(), nil)
	}
}
