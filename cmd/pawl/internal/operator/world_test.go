package operator

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/memnet"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	trashSetting     = "pawl.trash.retention.ms"
	defaultRetention = "log.retention.ms"
	controllerRole   = "process.roles=controller"
	deleteOnDisable  = "remote.log.delete.on.disable=true"

	// patience is how long a state may last that a check rejects, since elections, health and retries take time.
	patience = 40 * time.Second
)

// The properties.
const announced, done, green, adviceWorks, roundTrips = "announced", "done means done", "green means whole", "advice works", "round trip"

var (
	topicNames        = []string{"orders", "events", "__audit"}
	chosenReplication = []string{"default.replication.factor=3", "min.insync.replicas=2"}
	users             = []string{"alice", "bob"}
	securedSettings   = []string{"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"super.users=User:ANONYMOUS", "pawl.http.metrics.public=true", "sasl.enabled.mechanisms=SCRAM-SHA-256",
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SASL_PLAINTEXT:SASL_PLAINTEXT,CONTROLLER:PLAINTEXT"}
)

// violation ends a sequence, as a panic.
type violation struct{ property, text string }

// world is the state of one sequence.
type world struct {
	dir        string
	rand       *rand.Rand // of the current step
	site       *site
	linkSource *source
	others     []*site // the source of links, and the targets of round trips
	secured    bool
	defaults   []string // the static settings that the first nodes have, and a later one may lack
	focus      string   // the topic that most steps choose
	producers  *producers
	stopLive   chan struct{}
	live       sync.WaitGroup

	seen    *observation // the last complete one
	health  report       // the last one
	ledger  ledger
	jobs    []*job // running, or ended since the last complete observation
	history []command
	files   []string          // exported so far
	backups map[string]ledger // by id, what each must have
	cold    *coldCopy

	faulted          bool // a fault may still be changing what is readable
	storeDamaged     bool // an object is lost or corrupt
	corrupted        bool // a follower may have corruption that nothing has found yet
	storeAway        bool
	rebalances       bool // the controller may plan moves by itself
	hasNodeRetention bool // a node has a short default retention of its own
	throttled        bool
	trashIsShort     bool // a topic may have passed through the trash between two observations

	transcript []string
	statistics statistics
}

func newWorld(dir string, seed uint64, log io.Writer, statistics statistics) *world {
	w := &world{dir: dir, rand: rand.New(rand.NewPCG(seed, 0)), ledger: ledger{}, backups: map[string]ledger{}, stopLive: make(chan struct{}),
		seen: new(observation), statistics: statistics}
	w.site = newSite(memnet.New().NewHost(), dir, 230, 3, 2, log)
	w.producers = &producers{site: w.site, issued: map[record.ProducerID]bool{}}
	must(os.Mkdir(filepath.Join(dir, "backups"), 0o755))
	w.focus = pick(w, topicNames...)
	w.site.dirCount = pick(w, 1, 1, 2)
	if seed%4 == 1 { // the others leave replication to the size of the cluster
		w.site.settings = slices.Clone(chosenReplication)
	}
	if seed%3 != 0 {
		w.site.settings = append(w.site.settings, "pawl.commit=quorum")
	}
	if w.secured = w.chance(4); w.secured {
		w.site.settings = append(w.site.settings, securedSettings...)
	}
	if w.chance(4) {
		w.site.settings = append(w.site.settings, fmt.Sprint("pawl.disk.max.bytes=", smallDiskBytes))
	}
	for _, setting := range []string{defaultRetention + "=-1", trashSetting + "=86400000"} {
		if w.chance(2) {
			w.defaults = append(w.defaults, setting)
		}
	}
	for _, n := range w.site.nodes {
		n.settings = w.defaults
	}
	return w
}

func (w *world) begin() {
	w.note("nodes 1 to 3, each with %d data directories and %s", w.site.dirCount, strings.Join(slices.Concat(w.site.settings, w.defaults), " "))
	w.site.bootstrap()
	w.check()
}

func (w *world) close() {
	close(w.stopLive)
	for _, j := range w.jobs {
		j.interrupt()
		<-j.done
	}
	w.live.Wait()
	for _, s := range append(w.others, w.site) {
		s.killAll()
	}
	w.site.host.Close()
}

func (w *world) fail(property, format string, args ...any) {
	panic(violation{property, w.shorten(fmt.Sprintf(format, args...))})
}

func (w *world) sleep(d time.Duration) {
	w.print("sleep %g", d.Seconds())
	time.Sleep(d)
}

// check observes the cluster, and fails if a property is still violated after patience.
func (w *world) check() { w.checkWith(done, nil) }

// checkWith is check with a further condition.
func (w *world) checkWith(property string, condition func(*observation) error) {
	for deadline := time.Now().Add(patience); ; time.Sleep(2 * time.Second) {
		time.Sleep(20 * time.Millisecond) // for every node to apply the metadata
		for _, err := range w.site.reap() {
			w.note("%v", err)
			w.faulted = true
		}
		w.report()
		ended := slices.DeleteFunc(slices.Clone(w.jobs), func(j *job) bool { return !j.reported })
		w.collectAcks()
		o := w.observe(w.site, w.producers)
		w.health = o.health
		var v violation
		if o.complete {
			w.checkResults(o, ended)
			w.expectRestored(o)
			v = cmp.Or(w.evaluate(o), w.checkLink(o))
		} else if o.health.Healthy {
			v = violation{green, "health is clean, but the controller does not respond"}
		}
		if v.text == "" && condition != nil {
			if err := condition(o); err != nil {
				v = violation{property, err.Error()}
			}
		}
		switch {
		case v.text != "" && time.Now().After(deadline):
			w.noteHealth()
			w.fail(v.property, "%s", v.text)
		case v.text != "":
			continue
		case o.complete:
			w.ledger.record(o)
			w.seen, w.faulted = o, false
			w.jobs = slices.DeleteFunc(w.jobs, func(j *job) bool { return slices.Contains(ended, j) })
		}
		return
	}
}

func (w *world) collectAcks() {
	acks, reissued := w.producers.drain()
	for _, a := range acks {
		w.ledger.account(a.TopicID, a.Topic).add(a.entry)
	}
	if len(reissued) > 0 {
		w.fail(announced, "producer id %d was issued twice", reissued[0])
	}
}

// checkResults checks at once what the commands that have succeeded asked for.
func (w *world) checkResults(o *observation, ended []*job) {
	for _, j := range ended {
		if holds := j.holds; holds != nil && j.status == cli.ExitOK && !j.overlapped {
			j.holds = nil
			if err := holds(o, j.output()); err != nil {
				w.fail(done, "pawl %s has succeeded, but %v", j.line, err)
			}
		}
	}
}

func (w *world) evaluate(o *observation) violation {
	if err := w.checkRecords(o, w.seen); err != nil {
		return violation{announced, err.Error()}
	}
	if err := w.checkAccess(o, w.seen); err != nil {
		return violation{announced, err.Error()}
	}
	for _, t := range o.userTopics() {
		if !o.health.Healthy || o.health.affects(t.name) {
			continue
		}
		for _, p := range t.partitions {
			if p.readErr != nil {
				return violation{green, fmt.Sprintf("health is clean, but %v is unreadable: %v", p, p.readErr)}
			}
			if p.writeErr != nil && !rejectsAsMirror(p) {
				return violation{green, fmt.Sprintf("health is clean, but %v is unwritable: %v", p, p.writeErr)}
			}
		}
	}
	return violation{}
}

func (w *world) noteHealth() {
	for _, p := range slices.Concat(w.health.Problems, w.health.Notices) {
		w.note("health: %s: %s; %s; %s", p.Kind, p.Text, p.Cause, p.NextStep)
	}
}

func (w *world) chance(oneIn int) bool { return w.rand.IntN(oneIn) == 0 }

// errNotApplicable ends a step, as a panic, if the state offers nothing to choose.
var errNotApplicable = new(struct{ _ int })

func require(condition bool) {
	if !condition {
		panic(errNotApplicable)
	}
}

func pick[T any](w *world, choices ...T) T {
	require(len(choices) > 0)
	return choices[w.rand.IntN(len(choices))]
}
