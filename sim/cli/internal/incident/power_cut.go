package incident

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/pawlbroker/pawl/sim/scenariofile"
)

// PowerCuts is the first part of the name of a power cut. The others are its layout and the fate of each node, as in
// power-cut/three/early-prompt,prompt-restored,late.
const PowerCuts = "power-cut"

// The times of a power cut.
const (
	oldCopyAt  = 2 * time.Second
	earlyCutAt = 5 * time.Second
	cutAt      = 10 * time.Second
	promptAt   = cutAt + 5*time.Second
	lateAt     = promptAt + time.Minute
)

// fate is what a power cut does to one node.
type fate struct {
	early   bool // it fails before the others
	returns comeback
	disk    diskState
}

type comeback string

const (
	staysUp comeback = "up"
	prompt  comeback = "prompt"
	late    comeback = "late" // after pawl.recovery.wait.ms
	never   comeback = "never"
)

type diskState string

const (
	intact    diskState = ""
	restored  diskState = "restored"
	recent    diskState = "recent" // restored from a copy that lacks only a second
	emptied   diskState = "emptied"
	unmounted diskState = "unmounted" // its journal volume
)

func (f fate) String() string {
	name := strings.TrimSuffix(string(f.returns)+"-"+string(f.disk), "-")
	if f.early {
		return "early-" + name
	}
	return name
}

// allFates returns the fates of a node that loses power.
func allFates() (all []fate) {
	for _, disk := range []diskState{intact, restored, recent, emptied, unmounted} {
		for _, early := range []bool{false, true} {
			for _, returns := range []comeback{prompt, late, never} {
				if disk == intact || returns != never {
					all = append(all, fate{early, returns, disk})
				}
			}
		}
	}
	return all
}

// events returns what happens to the node with an index.
func (f fate) events(node int) []scenariofile.Event {
	if f.returns == staysUp {
		return nil
	}
	off := scenariofile.Event{At: cutAt, Action: scenariofile.PowerOff, Nodes: []int{node}}
	if f.early {
		off.At = earlyCutAt
	}
	if f.returns != never {
		off.For = map[comeback]time.Duration{prompt: promptAt, late: lateAt}[f.returns] - off.At
	}
	// The disk changes while the node is down, since a node that is killed is fenced before the silent ones.
	change := scenariofile.Event{At: promptAt - time.Second, Action: scenariofile.RestoreDisk, Nodes: off.Nodes, For: time.Second}
	switch f.disk {
	case intact:
		return []scenariofile.Event{off}
	case restored:
		change.From = oldCopyAt
	case recent:
		change.From = off.At - time.Second
	case emptied:
		change.Action = scenariofile.EmptyDisk
	case unmounted:
		change.Action, change.For = scenariofile.UnmountJournal, lasting
	}
	return []scenariofile.Event{off, change}
}

// powerCut has a fate for each node of a built-in layout. The last three nodes have the replicas.
type powerCut struct {
	shape string
	fates []fate
}

func (c powerCut) name() string {
	var parts []string
	for _, f := range c.fates {
		parts = append(parts, f.String())
	}
	return join(PowerCuts, c.shape, strings.Join(parts, ","))
}

func count[T any](all []T, matches func(T) bool) int {
	return len(all) - len(slices.DeleteFunc(slices.Clone(all), matches))
}

func (f fate) isDamaged() bool { return f.disk != intact }

// isListed selects the fates of the three replicas that the matrix has. Any other runs by its name.
func isListed(replicas []fate) bool {
	early := count(replicas, func(f fate) bool { return f.early })
	isExcessive := func(f fate) bool {
		switch {
		case !f.isDamaged():
			return false
		case f.returns == late || f.disk == recent:
			return early > 0
		}
		return early > 1 || f.early && f.disk != restored
	}
	return early < len(replicas) && count(replicas, fate.isDamaged) <= 1 && count(replicas, isExcessive) == 0 &&
		count(replicas, func(f fate) bool { return f.returns == prompt }) > 0
}

// matrix enumerates the power cuts. Each topic has a partition for each preferred leader, so the order of the replicas' fates
// matters only in the layout five, whose first replica is a voter.
func matrix() (cuts []powerCut) {
	add := func(shape string, fates ...fate) { cuts = append(cuts, powerCut{shape, fates}) }
	up, back, all := fate{returns: staysUp}, fate{returns: prompt}, allFates()
	for i, a := range all {
		for j, b := range all[i:] {
			for _, c := range all[i+j:] {
				if !isListed([]fate{a, b, c}) {
					continue
				}
				add("three", a, b, c)
				add("dedicated", up, up, up, a, b, c)
				add("five", back, back, b, a, c)
				if c.isDamaged() {
					continue
				}
				add("five", back, back, a, b, c)
				add("five", back, back, c, a, b)
				if !c.early {
					add("dedicated", back, back, back, a, b, c)
					add("dedicated", fate{returns: late}, back, back, a, b, c)
					add("five", fate{returns: never}, back, a, b, c)
				}
			}
		}
	}
	slices.SortFunc(cuts, func(a, b powerCut) int { return cmp.Compare(a.name(), b.name()) })
	return slices.CompactFunc(cuts, func(a, b powerCut) bool { return a.name() == b.name() })
}

// alwaysSampled has the power cuts that a release has failed, and the copy that tests how soon a high watermark is saved.
var alwaysSampled = []string{
	"power-cut/three/prompt,late,early-prompt",
	"power-cut/dedicated/up,up,up,prompt,late,late",
	"power-cut/five/prompt,prompt,late,prompt,early-prompt",
	"power-cut/dedicated/up,up,up,late,late,prompt-restored",
	"power-cut/dedicated/up,up,up,late,late,prompt-recent",
}

// inSample selects the part of the matrix that CI runs. It depends only on the name, so new cases displace no others.
func (c powerCut) inSample() bool {
	const oneIn = 12
	return crc32.ChecksumIEEE([]byte(c.name()))%oneIn == 0 || slices.Contains(alwaysSampled, c.name())
}

// SelectPowerCuts returns the power cuts that have all parts of one of the patterns. A part is a layout, a word of a fate, or
// "sample". A whole name selects that power cut, even if the matrix omits it.
func SelectPowerCuts(patterns []string) (incidents []Incident, err error) {
	for _, pattern := range patterns {
		cuts := parsePowerCut(pattern)
		if cuts == nil {
			cuts = slices.DeleteFunc(matrix(), func(c powerCut) bool { return !c.matches(pattern) })
		}
		if len(cuts) == 0 {
			return nil, fmt.Errorf("no power cut matches %q; to see their names, pass %s --list", pattern, PowerCuts)
		}
		for _, c := range cuts {
			if !slices.ContainsFunc(incidents, func(in Incident) bool { return in.Name() == c.name() }) {
				incidents = append(incidents, c.incident())
			}
		}
	}
	return incidents, nil
}

func (c powerCut) matches(pattern string) bool {
	words := []string{PowerCuts, c.shape}
	for _, f := range c.fates {
		words = append(words, strings.Split(f.String(), "-")...)
	}
	if !slices.ContainsFunc(c.fates, fate.isDamaged) {
		words = append(words, "intact")
	}
	if c.inSample() {
		words = append(words, "sample")
	}
	return !slices.ContainsFunc(strings.Split(pattern, "/"), func(part string) bool { return !slices.Contains(words, part) })
}

// parsePowerCut returns the power cut with a name, or none.
func parsePowerCut(name string) []powerCut {
	shape, list, _ := strings.Cut(strings.TrimPrefix(name, PowerCuts+"/"), "/")
	c, known := powerCut{shape: shape}, append(allFates(), fate{returns: staysUp})
	for word := range strings.SplitSeq(list, ",") {
		i := slices.IndexFunc(known, func(f fate) bool { return f.String() == word })
		if i < 0 {
			return nil
		}
		c.fates = append(c.fates, known[i])
	}
	if l := c.layout(); l == nil || c.name() != name || len(c.fates) != len(l.scenario.Nodes) || count(c.fates, fate.isDamaged) > 1 {
		return nil
	}
	return []powerCut{c}
}

func (c powerCut) layout() *Layout {
	for _, l := range Builtin() {
		if l.name == c.shape+"-isr" {
			return l
		}
	}
	return nil
}

func (c powerCut) incident() Incident {
	l := c.layout()
	s := l.scenario
	l.name, s.Settings, s.Topics = c.name(), nil, nil
	for _, m := range modes() {
		s.Topics = append(s.Topics, m.topic(len(s.Nodes)-3))
	}
	for node, f := range c.fates {
		s.Events = append(s.Events, f.events(node)...)
	}
	slices.SortStableFunc(s.Events, func(a, b scenariofile.Event) int { return cmp.Compare(a.At, b.At) })
	return Incident{layout: l, generated: true, cut: &c}
}

// mode has the settings of one topic of a power cut.
type mode struct {
	replicas, minISR int
	commit           string
	option           option
}

// option is a setting that trades durability for speed or availability.
type option struct {
	name    string
	setting scenariofile.Setting
}

func modes() (all []mode) {
	for _, o := range []option{
		{},
		{"acks1", scenariofile.Setting{Name: scenariofile.Acks, Value: "1"}},
		{"os", scenariofile.Setting{Name: scenariofile.Flush, Value: "os"}},
		{"unclean", scenariofile.Setting{Name: scenariofile.UncleanElection, Value: "true"}},
	} {
		for _, minISR := range []int{2, 1} { // quorum commit has no effect on two replicas
			all = append(all, mode{3, minISR, "isr", o}, mode{3, minISR, "quorum", o}, mode{2, minISR, "isr", o})
		}
	}
	return all
}

func (m mode) name() string {
	return strings.TrimSuffix(fmt.Sprintf("r%d-min%d-%s-%s", m.replicas, m.minISR, m.commit, m.option.name), "-")
}

// topic has a partition for each preferred leader among three nodes, from the one with the index first.
func (m mode) topic(first int) scenariofile.Topic {
	t := scenariofile.Topic{Name: m.name(), Partitions: 3, Settings: scenariofile.Settings{
		{Name: scenariofile.MinISR, Value: fmt.Sprint(m.minISR)}, {Name: scenariofile.Commit, Value: m.commit},
	}}
	if m.option.name != "" {
		t.Settings = append(t.Settings, m.option.setting)
	}
	for p := range t.Partitions {
		t.Replicas = append(t.Replicas, []int{first + p, first + (p+1)%3, first + (p+2)%3}[:m.replicas])
	}
	return t
}
