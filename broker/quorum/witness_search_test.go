package quorum

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/pawlbroker/pawl/internal/testutil/longtest"
)

// witnessSchedules each strain one condition of the argument in DESIGN.md. L is the first leader, F and A are the other
// voters, and B is a learner. See witnessWorld.play for the steps.
var witnessSchedules = []struct {
	name, steps string
	wait        time.Duration // an hour if 0
}{
	{name: "P1 and P4, the holder is cut off", steps: "away A, 5s, away L, 20s"},
	{name: "P1, a second pledge", steps: "away A, 5s, heal, lose L F pledge release, lose F L pledge release, 300ms, cut A, 4s, away F, 4s"},
	{name: "P1, a former voter", steps: "away A, 5s, cut L, campaign F, 1s"},
	{name: "P2, an old copy", steps: "away A, 5s, away L, 20s, restore F, away A, start F, 2s"},
	{name: "P2 and P3, an unsaved vote", steps: "away A, lose L F pledge, 5s, away A, lose F L raft, lose F B raft, campaign F, 2s"},
	{name: "P3, a shorter log", steps: "lose L F append, 1s, cut A, 5s"},
	{name: "P4, a late pledge", steps: "away A, 5s, away L, 20s, late"},
	{name: "P4, a restarted holder", steps: "away A, 5s, lose F L pledge, drain F, kill F, heal, start F, 2s, kill L, start L, 3s, away A, 6s, away L, 20s, late"},
	{name: "P5, a release", steps: "away A, 5s, heal, 1s, away L, 5s"},
	{name: "P5, an overtaken pledge", steps: "away A, 5s, lose F L pledge, drain F, heal, 1s, away F, 5s, away L, 20s, late"},
	{name: "P5, an earlier release", steps: "away F, 5s, heal, 1s, away A, 5s, lose F L pledge, 200ms, kill F, away A, start F, 5s, " +
		"heal, lose F L released, 300ms, heal, 1s, away A, 5s, away F, 300ms, late L, 5s"},
	{name: "P6, a process that waits", steps: "away A, 7s, drain F, kill F, away L, start F, 12s", wait: 5 * time.Second},
	{name: "P7, a process that asks", steps: "away A, 5s, drain F, kill F, lose F L pledge, start F, 1s, away L, 20s"},
	{name: "P7, a pledge in flight", steps: "away A, 5s, lose F L pledge, drain F, kill F, start F, 1s, away L, 20s, late"},
	{name: "P8, a sole voter", steps: "away A, 5s, lose L F release, remove A, 1s, remove F, 1s, cut F, 1s"},
	{name: "a firewall resets connections", steps: "away A, 5s, away L, suspect F, 20s"},
}

// TestWitnessSchedules searches the neighbourhood of each schedule, in which one step is inserted from any schedule.
func TestWitnessSchedules(t *testing.T) {
	longtest.Skip(t)
	var all []string
	for _, s := range witnessSchedules {
		all = append(all, strings.Split(s.steps, ", ")...)
	}
	for seed := range *worldSeeds {
		rng := rand.New(rand.NewPCG(seed, 0))
		for _, s := range witnessSchedules {
			steps := strings.Split(s.steps, ", ")
			extra := all[rng.IntN(len(all))]
			// An old copy is tolerated only among three voters, and while no wait expires.
			if seed > 0 && extra != "restore F" && !strings.HasPrefix(extra, "remove") {
				steps = slices.Insert(steps, rng.IntN(len(steps)), extra)
			}
			t.Run(s.name, func(t *testing.T) {
				t.Log(strings.Join(steps, ", "))
				playSchedule(t, cmp.Or(s.wait, time.Hour), steps)
			})
		}
	}
}

func playSchedule(t *testing.T, wait time.Duration, steps []string) {
	w := witnessWorld{world: calmWorld(t, plan{voters: 3, others: 1, recovery: true, wait: wait}), voted: map[uint64]uint64{}}
	l := w.leader()
	nodes := map[string]*actor{"L": l, "F": w.others(l)[0], "A": w.others(l)[1], "B": w.nodes[3]}
	l.driftPercent, nodes["F"].driftPercent = -10, 10
	w.play([]string{"2s"}, nodes)
	w.filter, w.copies = w.carry, [][][]byte{slices.Clone(nodes["F"].disk)}
	for _, step := range steps {
		w.play(strings.Fields(step), nodes)
	}
}

func (w *witnessWorld) play(step []string, nodes map[string]*actor) {
	var a *actor
	if len(step) > 1 {
		a = nodes[step[1]]
	}
	switch step[0] {
	case "heal":
		w.lost = [4][4]uint{}
	case "away": // only this node is cut off
		w.lost = [4][4]uint{}
		fallthrough
	case "cut":
		for other := range w.nodes {
			w.lost[a.id][other], w.lost[other][a.id] = allClasses, allClasses
		}
		fallthrough
	case "suspect":
		w.after(10*time.Millisecond, func() { w.suspect(a, time.Millisecond) })
	case "lose": // some classes of messages, from one node to another
		for _, class := range step[3:] {
			w.lost[a.id][nodes[step[2]].id] |= 1 << slices.Index(classNames, class)
		}
	case "late":
		for _, m := range w.late {
			if a == nil || m.To == a.id {
				w.deliver(m.Marshal())
				w.checkWitnesses()
			}
		}
	case "drain":
		w.call(a, func(q *Quorum, out *Output) { q.Stopping(w.clockOf(a), out) })
		w.advance(10 * time.Millisecond)
	case "kill":
		a.restore(a.disk)
	case "restore":
		a.restore(w.copies[0])
	case "start":
		w.start(a)
	case "remove":
		w.removeVoter(a)
	case "campaign":
		w.call(a, w.campaignAsFormerVoter)
	default: // the leader proposes for some time
		length, err := time.ParseDuration(step[0])
		assertNoError(err)
		for range length / (100 * time.Millisecond) {
			if l := w.leader(); l != nil {
				w.propose(l)
			}
			w.advance(100 * time.Millisecond)
		}
	}
}

// campaignAsFormerVoter delivers a vote request of B in one batch with the late messages, as after a slow Save.
func (w *witnessWorld) campaignAsFormerVoter(q *Quorum, out *Output) {
	b, last := w.nodes[3], q.self.lastPosition()
	q.inbox.add(Message{From: b.id, To: q.self.cfg.ID, quorum: q.self.members.quorum, raftMessage: &raftpb.Message{
		Type: raftpb.MsgVote.Enum(), From: new(b.saved.id), To: new(q.self.id), Term: new(q.self.hardState.term + 1),
		LogTerm: new(last.term), Index: new(last.index), Context: []byte("CampaignTransfer"),
	}})
	for _, m := range w.late {
		if m.To == q.self.cfg.ID {
			q.inbox.add(m)
		}
	}
	q.run(out)
}
