package controller

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// place returns the replicas of each partition of a new topic: the manual assignment if
// there is one, and otherwise an even spread over the brokers.
func (d *draft) place(w topicSpec, rng *rand.Rand) ([][]metadata.NodeID, error) {
	if len(w.assignments) > 0 {
		return d.manualAssignment(w)
	}
	partitions, replicas := w.partitions, w.replicas
	if partitions == -1 {
		partitions = d.broker().NumPartitions()
	}
	if replicas == -1 {
		replicas = d.broker().DefaultReplicationFactor()
	}
	switch {
	case replicas <= 0:
		return nil, fmt.Errorf("%w: %d, want at least 1, or -1 for the default", metadata.ErrInvalidReplicationFactor, replicas)
	case partitions <= 0:
		return nil, fmt.Errorf("%w: %d, want at least 1, or -1 for the default", metadata.ErrInvalidPartitions, partitions)
	case int(partitions) >= d.cfg.MaxRecords:
		return nil, fmt.Errorf("%w: %d partitions; a request must create fewer than %d", metadata.ErrPolicyViolation, partitions, d.cfg.MaxRecords)
	}
	return newPlacer(d.image, rng).place(int(partitions), int(replicas))
}

// A placer spreads the partitions of one topic over the brokers. It guarantees that:
//
//   - the first replica, the preferred leader, is on an unfenced broker;
//   - the brokers' leader counts for the topic differ by at most one;
//   - a partition's replicas span as many racks as possible, as evenly as the rack sizes
//     allow. Brokers without a rack count as one rack;
//   - subject to that, unfenced brokers come before fenced ones, and brokers with few
//     replicas before those with many. The partitions of one leader get different
//     followers and different second replicas, which spreads the load when that leader
//     fails.
//
// Brokers that are shutting down get no replicas. Brokers with a full disk get none if
// enough others are unfenced. Otherwise they are the last choice as followers among
// equally used racks, but may be preferred leaders, so that leadership is balanced once
// they have space.
//
// Ties are broken by a random order of the brokers in which racks alternate.
//
// The placer corresponds to Kafka's StripedReplicaPlacer, which gives more leaderships to
// the brokers of small racks.
type placer struct {
	brokers        []brokerLoad
	shuttingDown   []metadata.NodeID // brokers that get no replicas, for error messages
	cordoned       []metadata.NodeID // likewise
	racks          int
	replicasByRack []int // for the partition that is being placed
}

// brokerLoad is a candidate broker and its share of the topic so far.
type brokerLoad struct {
	node            metadata.NodeID
	rack            int // numbered from 0
	fenced          bool
	full            bool        // its disk is full
	excluded        bool        // it gets no replicas
	leaderCount     int         // partitions whose first replica it has
	replicaCount    int         // replicas that it has
	followsByLeader map[int]int // by index of a leader: that leader's partitions that it follows
	secondByLeader  map[int]int // likewise, those whose second replica it has
}

// newPlacer returns a placer for a topic without partitions. A cordoned broker is one that the operator has
// closed to new replicas.
func newPlacer(m metadata.Image, rng *rand.Rand) *placer {
	byRack := racks(m, rng)
	p := &placer{racks: len(byRack), replicasByRack: make([]int, len(byRack))}
	for b := range m.Brokers() {
		if b.InShutdown {
			p.shuttingDown = append(p.shuttingDown, b.Node)
		} else if m.Cordoned(b.Node) {
			p.cordoned = append(p.cordoned, b.Node)
		}
	}
	// Interleave the racks: take the first broker of each rack, then the second of each, and so on.
	for i, more := 0, true; more; i++ {
		more = false
		for r, brokers := range byRack {
			if i < len(brokers) {
				more = true
				p.brokers = append(p.brokers, brokerLoad{node: brokers[i].Node, rack: r, fenced: brokers[i].Fenced, full: brokers[i].DiskFull,
					followsByLeader: map[int]int{}, secondByLeader: map[int]int{}})
			}
		}
	}
	return p
}

// racks returns the brokers that accept replicas, grouped by rack. The order of the
// racks, and of the brokers in each, is random.
func racks(m metadata.Image, rng *rand.Rand) [][]*metadata.Broker {
	var brokers []*metadata.Broker
	for b := range m.Brokers() {
		if !b.InShutdown && m.AcceptsReplicas(b.Node) {
			brokers = append(brokers, b)
		}
	}
	rng.Shuffle(len(brokers), func(i, j int) { brokers[i], brokers[j] = brokers[j], brokers[i] })
	var byRack [][]*metadata.Broker
	for _, b := range brokers {
		i := slices.IndexFunc(byRack, func(r []*metadata.Broker) bool { return r[0].Rack == b.Rack })
		if i < 0 {
			byRack = append(byRack, nil)
			i = len(byRack) - 1
		}
		byRack[i] = append(byRack[i], b)
	}
	return byRack
}

// addExisting counts an existing partition of the topic.
func (p *placer) addExisting(replicas []metadata.NodeID) {
	leader := p.indexOf(replicas[0])
	for i, n := range replicas {
		s := p.indexOf(n)
		switch {
		case s < 0: // its broker accepts no new replicas
		case i == 0:
			p.brokers[s].leaderCount++
			p.brokers[s].replicaCount++
		default:
			p.brokers[s].replicaCount++
			p.brokers[s].followsByLeader[leader]++
			if i == 1 {
				p.brokers[s].secondByLeader[leader]++
			}
		}
	}
}

func (p *placer) indexOf(n metadata.NodeID) int {
	return slices.IndexFunc(p.brokers, func(s brokerLoad) bool { return s.node == n })
}

// place returns the replicas of the given number of new partitions.
func (p *placer) place(partitions, replicas int) ([][]metadata.NodeID, error) {
	if replicas > len(p.brokers) {
		return nil, fmt.Errorf("%w: %d, but there are %d brokers%s", metadata.ErrInvalidReplicationFactor, replicas, len(p.brokers), p.describeUnavailable())
	}
	if !slices.ContainsFunc(p.brokers, func(s brokerLoad) bool { return !s.fenced }) {
		return nil, fmt.Errorf("%w: %d, but all of the %d brokers are fenced%s", metadata.ErrInvalidReplicationFactor, replicas, len(p.brokers), p.describeUnavailable())
	}
	p.excludeFull(replicas)
	placed := make([][]metadata.NodeID, partitions)
	for i := range placed {
		placed[i] = p.next(replicas)
	}
	return placed, nil
}

// excludeFull excludes the brokers with a full disk if enough others are unfenced.
func (p *placer) excludeFull(replicas int) {
	usable := 0
	for _, s := range p.brokers {
		usable += boolToInt(!s.full && !s.fenced)
	}
	for i := range p.brokers {
		p.brokers[i].excluded = p.brokers[i].full && usable >= replicas
	}
}

// describeUnavailable lists the unavailable brokers for an error message. As in Kafka,
// the message's broker count includes fenced brokers but not those that are shutting
// down.
func (p *placer) describeUnavailable() (text string) {
	var fenced []metadata.NodeID
	for _, s := range p.brokers {
		if s.fenced {
			fenced = append(fenced, s.node)
		}
	}
	slices.Sort(fenced)
	for _, x := range []struct {
		nodes []metadata.NodeID
		what  string
	}{{fenced, "fenced"}, {p.shuttingDown, "shutting down, and not counted"}, {p.cordoned, "cordoned, and not counted"}} {
		if len(x.nodes) > 0 {
			text += fmt.Sprintf("; %s: %s", x.what, strings.Trim(fmt.Sprint(x.nodes), "[]"))
		}
	}
	return text
}

// next chooses the replicas of one partition, the preferred leader first.
func (p *placer) next(replicas int) []metadata.NodeID {
	clear(p.replicasByRack)
	leader := p.leader()
	p.brokers[leader].leaderCount++
	p.take(leader)
	chosen := append(make([]int, 0, replicas), leader)
	for len(chosen) < replicas {
		f := p.follower(chosen)
		p.brokers[f].followsByLeader[leader]++
		p.take(f)
		chosen = append(chosen, f)
	}
	// The second replica takes over if the leader fails, so spread that position over unfenced brokers.
	slices.SortStableFunc(chosen[1:], func(a, b int) int {
		x, y := &p.brokers[a], &p.brokers[b]
		return cmp.Or(cmp.Compare(boolToInt(x.fenced), boolToInt(y.fenced)), cmp.Compare(x.secondByLeader[leader], y.secondByLeader[leader]))
	})
	if len(chosen) > 1 {
		p.brokers[chosen[1]].secondByLeader[leader]++
	}
	placed := make([]metadata.NodeID, replicas)
	for i, s := range chosen {
		placed[i] = p.brokers[s].node
	}
	return placed
}

// take counts a replica of the current partition for the broker at index s and for its rack.
func (p *placer) take(s int) {
	p.brokers[s].replicaCount++
	p.replicasByRack[p.brokers[s].rack]++
}

// leader returns the index of the broker that leads the next partition: the first of the usable brokers
// with the fewest leaderships. place has checked that there is a candidate.
func (p *placer) leader() int {
	best := -1
	for i := range p.brokers {
		if !p.brokers[i].excluded && !p.brokers[i].fenced && (best < 0 || p.brokers[i].leaderCount < p.brokers[best].leaderCount) {
			best = i
		}
	}
	return best
}

// follower returns the index of the broker for a partition's next replica. chosen holds
// the indexes of its replicas so far, the leader first.
func (p *placer) follower(chosen []int) int {
	n, best := len(p.brokers), -1
	// Start after the leader and wrap around, so that ties go to different brokers for different leaders.
	for turn := 1; turn < n; turn++ {
		i := (chosen[0] + turn) % n
		if !p.brokers[i].excluded && !slices.Contains(chosen, i) && (best < 0 || p.better(i, best, chosen[0])) {
			best = i
		}
	}
	return best
}

// better reports whether broker a is a strictly better follower for leader than broker b.
func (p *placer) better(a, b, leader int) bool {
	x, y := &p.brokers[a], &p.brokers[b]
	return cmp.Or(
		cmp.Compare(p.replicasByRack[x.rack], p.replicasByRack[y.rack]),
		cmp.Compare(boolToInt(x.fenced), boolToInt(y.fenced)),
		cmp.Compare(boolToInt(x.full), boolToInt(y.full)),
		cmp.Compare(x.replicaCount, y.replicaCount),
		cmp.Compare(x.followsByLeader[leader], y.followsByLeader[leader]),
	) < 0
}

// boolToInt returns 1 for true and 0 for false.
func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// manualAssignment validates the assignments of a new topic, and returns the replicas by partition index.
func (d *draft) manualAssignment(w topicSpec) ([][]metadata.NodeID, error) {
	switch {
	case w.replicas != -1:
		return nil, fmt.Errorf("%w: with assignments the replication factor must be -1, not %d", metadata.ErrInvalidRequest, w.replicas)
	case w.partitions != -1:
		return nil, fmt.Errorf("%w: with assignments the number of partitions must be -1, not %d", metadata.ErrInvalidRequest, w.partitions)
	}
	placed := make([][]metadata.NodeID, len(w.assignments))
	for _, a := range w.assignments {
		switch {
		case a.partition < 0 || int(a.partition) >= len(placed):
			return nil, fmt.Errorf("%w: partition %d of %d; they must be numbered from 0 without gaps",
				metadata.ErrInvalidReplicaAssignment, a.partition, len(placed))
		case placed[a.partition] != nil:
			return nil, fmt.Errorf("%w: partition %d is assigned twice", metadata.ErrInvalidReplicaAssignment, a.partition)
		}
		if err := d.checkReplicas(a.partition, a.replicas); err != nil {
			return nil, err
		}
		if n := len(w.assignments[0].replicas); len(a.replicas) != n {
			return nil, fmt.Errorf("%w: partition %d has %d replicas, but another partition has %d",
				metadata.ErrInvalidReplicaAssignment, a.partition, len(a.replicas), n)
		}
		if !d.anyActive(a.replicas) {
			return nil, errNoActiveReplica(a.partition)
		}
		placed[a.partition] = a.replicas
	}
	return placed, nil
}

// checkReplicas validates the replicas that a request assigns to a partition. Its current
// replicas may stay on nodes that accept no new ones.
func (d *draft) checkReplicas(partition int32, replicas []metadata.NodeID, current ...metadata.NodeID) error {
	if len(replicas) == 0 {
		return fmt.Errorf("%w: partition %d has no replicas", metadata.ErrInvalidReplicaAssignment, partition)
	}
	for i, r := range replicas {
		if slices.Contains(replicas[:i], r) {
			return fmt.Errorf("%w: broker %d occurs twice in the replicas of partition %d", metadata.ErrInvalidReplicaAssignment, r, partition)
		}
		if _, ok := d.image.Broker(r); !ok {
			return fmt.Errorf("%w: broker %d is not registered", metadata.ErrInvalidReplicaAssignment, r)
		}
		if err := checkAcceptsReplicas(d.image, r); err != nil && !slices.Contains(current, r) {
			return err
		}
	}
	return nil
}

func (d *draft) anyActive(replicas []metadata.NodeID) bool {
	return slices.ContainsFunc(replicas, func(n metadata.NodeID) bool { return active(d.image, n) })
}

func errNoActiveReplica(partition int32) error {
	return fmt.Errorf("%w: all brokers of partition %d are fenced or shutting down", metadata.ErrInvalidReplicaAssignment, partition)
}

// newPartition returns the initial state of a partition. Its ISR holds the active
// replicas, of which there must be at least one. If that is below the minimum, nothing
// can be committed, so the other replicas start in the ELR.
func (d *draft) newPartition(t *metadata.Topic, index int32, replicas []metadata.NodeID) *metadata.Partition {
	var isr []metadata.NodeID
	for _, n := range replicas {
		if active(d.image, n) {
			isr = append(isr, n)
		}
	}
	p := &metadata.Partition{Topic: t.ID, Index: index, Replicas: replicas, ISR: isr, Leader: isr[0]}
	// Prefer the first ISR member that has disk space.
	if i := slices.IndexFunc(isr, func(n metadata.NodeID) bool { return !diskFull(d.image, n) }); i > 0 {
		p.Leader = isr[i]
	}
	if len(isr) < min(d.image.MinISR(t), len(replicas)) {
		p.ELR = without(replicas, isr)
	}
	return p
}

// broker returns the controller's static configuration with the cluster-wide dynamic
// defaults applied.
func (d *draft) broker() metadata.BrokerConfig {
	return d.cfg.Broker.On(d.image, metadata.EveryBroker)
}

// active reports whether a node may become leader or join an ISR.
func active(m metadata.Image, n metadata.NodeID) bool {
	b, ok := m.Broker(n)
	return ok && b.Active()
}
