package operator

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/bubble"
)

// families returns the generators. A sequence uses only some families, so that their steps meet.
func families() [][]generator {
	return [][]generator{topicGenerators, clusterGenerators, nodeGenerators, loadGenerators, fileGenerators, backupGenerators, storeGenerators,
		kafkaGenerators, accessGenerators, disasterGenerators, clientGenerators, schemaGenerators, linkGenerators,
		{{name: "repeat", weight: 2, draw: (*world).repeat}, {name: "heal", weight: 1, do: (*world).heal}, {name: "round trip", weight: 1, do: (*world).roundTrip},
			{name: "restore one replica", weight: 2, do: (*world).restoreOneReplica}, {name: "switch commit", draw: (*world).switchCommit}}}
}

func findGenerator(name string) *generator {
	for _, g := range slices.Concat(families()...) {
		if g.name == name {
			return &g
		}
	}
	return nil
}

// repeat runs an earlier command again, whose arguments may be stale by now.
func (w *world) repeat() command {
	c := pick(w, w.history[max(len(w.history)-4, 0):]...)
	require(!strings.Contains(c.line, "--data-dir") && !strings.HasPrefix(c.line, "backup create"))
	c.holds, c.succeeded = nil, nil
	return c
}

// switchCommit sets pawl.commit for the cluster or for one topic.
func (w *world) switchCommit() command {
	change := "pawl.commit=" + pick(w, "isr", "quorum")
	if w.chance(2) {
		return pawl(nil, "cluster config --set %s", change)
	}
	t := w.topic()
	return pawl(hasSettings(t, []string{change}), "topic config %s --set %s", t.name, change)
}

type step struct {
	generator string
	seed      uint64
}

// sequence has a seed for its cluster, and the steps.
type sequence struct {
	seed  uint64
	steps []step
}

// String returns the value of -operator.replay.
func (s sequence) String() string {
	words := []string{fmt.Sprint(s.seed)}
	for _, step := range s.steps {
		words = append(words, fmt.Sprintf("%s:%d", strings.ReplaceAll(step.generator, " ", "_"), step.seed))
	}
	return strings.Join(words, ",")
}

func parseSequence(text string) (s sequence, err error) {
	words := strings.Split(text, ",")
	if s.seed, err = strconv.ParseUint(words[0], 10, 64); err != nil {
		return s, err
	}
	for _, word := range words[1:] {
		name, seed, _ := strings.Cut(word, ":")
		step := step{generator: strings.ReplaceAll(name, "_", " ")}
		if step.seed, err = strconv.ParseUint(seed, 10, 64); err != nil || findGenerator(step.generator) == nil {
			return s, fmt.Errorf("invalid step %q", word)
		}
		s.steps = append(s.steps, step)
	}
	return s, nil
}

// generate draws a sequence: some topics, nodes and producers, then random steps, and finally the recovery.
func generate(seed uint64) sequence {
	r := rand.New(rand.NewPCG(seed, 1))
	s := sequence{seed: seed}
	add := func(names ...string) {
		for _, name := range names {
			s.steps = append(s.steps, step{name, r.Uint64N(1000)})
		}
	}
	// Few generators are enabled, so that each runs several times.
	var enabled []string // each as often as its weight
	for len(enabled) < 12 {
		all := families()
		const commonFamilies = 8
		family := all[r.IntN([]int{commonFamilies, len(all)}[r.IntN(2)])]
		for _, g := range family {
			if r.IntN(len(family)+2) < g.weight+1 {
				enabled = append(enabled, slices.Repeat([]string{g.name}, g.weight)...)
			}
		}
	}
	// These steps change the state in ways that all others must cope with.
	background := []string{"topic create", "topic config", "topic delete", "cluster config", "cluster move", "sleep"}
	if slices.Contains(enabled, "store outage") || slices.Contains(enabled, "damage object") {
		add("tiered topic", "sleep", "sleep")
		if r.IntN(2) == 0 {
			add("skip uploaded")
		}
	} else {
		add("topic create")
	}
	for _, name := range []string{"add node", "producer", "sleep"} {
		if r.IntN(2) == 0 {
			add(name)
		}
	}
	for range 6 + r.IntN(8) {
		name := enabled[r.IntN(len(enabled))]
		needs := findGenerator(name).needs
		if needs != "" && (r.IntN(3) == 0 || !slices.ContainsFunc(s.steps, func(s step) bool { return s.generator == needs })) {
			add(needs)
		}
		for r.IntN(3) == 0 {
			add(background[r.IntN(len(background))])
		}
		if seed%3 == 2 && len(s.steps)%2 == 0 { // half of the clusters that start with quorum commit
			s.steps = append(s.steps, step{"switch commit", uint64(len(s.steps)) + seed%1000})
		}
		add(name)
		if name == "corrupt followers" || name == "damage object" { // which matter only once the intact copy goes
			add([]string{"topic replicas", "cluster move", "AlterPartitionReassignments", "cluster drain"}[r.IntN(4)])
		}
	}
	add("heal")
	if r.IntN(3) == 0 {
		add("round trip")
	}
	return s
}

// take runs a step. A command may be interrupted, overlap with the next one, or go on in the background.
func (w *world) take(s step) {
	defer func() {
		if cause := recover(); cause != nil && cause != errNotApplicable {
			panic(cause)
		}
	}()
	w.rand = rand.New(rand.NewPCG(s.seed, 2))
	g := findGenerator(s.generator)
	if g.do != nil {
		g.do(w)
		w.check()
		return
	}
	c := g.draw(w)
	if len(w.jobs) == 0 && w.chance(2) {
		w.sleep(time.Second)
	}
	j := w.start(c)
	switch mode := w.rand.IntN(12); {
	case len(w.history) == 1:
	case mode == 0:
		j.wait(time.Duration(w.rand.IntN(12)) * time.Millisecond)
		w.interrupt(j)
	case mode == 1:
		w.transcript[len(w.transcript)-1] += " &"
		j.wait(time.Duration(w.rand.IntN(8)) * time.Millisecond)
		return
	}
	if !j.wait(4*time.Second) && w.chance(2) {
		w.interrupt(j)
	} else if !isClosed(j.done) {
		w.note("it goes on in the background")
	}
	w.check()
	if isClosed(j.done) && !w.chance(3) {
		w.followError(j)
	}
}

// outcome is the result of a sequence.
type outcome struct {
	violation  // zero if it has passed
	transcript []string
}

// runSequence runs a sequence in virtual time. log, unless it is nil, receives the transcript and the nodes' logs.
func runSequence(t *testing.T, s sequence, log io.Writer, statistics statistics) outcome {
	return runWorld(t, s, log, statistics, func(w *world) {
		w.begin()
		for _, step := range s.steps {
			w.take(step)
		}
		if w.check(); w.health.Healthy && len(w.seen.trash) > 0 && len(w.jobs) == 0 {
			w.undeleteAll()
			w.check()
		}
	})
}

// runWorld calls operate with the world of a sequence, whose nodes have yet to start.
func runWorld(t *testing.T, s sequence, log io.Writer, statistics statistics, operate func(*world)) (result outcome) {
	dir, err := os.MkdirTemp(memoryDir(), "pawl-operator-")
	must(err)
	defer os.RemoveAll(dir)
	// Codecs keep channels of this bubble in global pools, which two collections empty.
	defer runtime.GC()
	defer runtime.GC()
	stalled := func(stacks string) { panic(fmt.Sprintf("virtual time has stopped in sequence %v:\n%s", s, stacks)) }
	bubble.Test(t, time.Minute, stalled, func(*testing.T) {
		w := newWorld(dir, s.seed, log, statistics)
		defer w.close()
		defer func() {
			result.transcript = w.transcript
			if cause := recover(); cause != nil {
				v, ok := cause.(violation)
				if !ok {
					panic(fmt.Sprintf("%v\nin sequence %v:\n%s", cause, s, strings.Join(w.transcript, "\n")))
				}
				result.violation = v
			}
		}()
		operate(w)
	})
	return result
}

// memoryDir returns a directory whose syncs cost nothing, or "" for the default one.
func memoryDir() string {
	if _, err := os.Stat("/dev/shm"); err == nil {
		return "/dev/shm"
	}
	return ""
}

// shrink removes steps for as long as the same property fails.
func shrink(t *testing.T, s sequence, failed outcome) (sequence, outcome) {
	for size := max(len(s.steps)/2, 1); size > 0; size /= 2 {
		for end := len(s.steps); end >= size; {
			shorter := sequence{s.seed, slices.Delete(slices.Clone(s.steps), end-size, end)}
			if result := runSequence(t, shorter, nil, nil); result.property == failed.property {
				s, failed = shorter, result
			}
			end -= size
		}
	}
	return s, failed
}
