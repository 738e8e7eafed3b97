package controller

import (
	"cmp"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// This file chooses and validates the replicas of new partitions. A draft is the controller's decision in progress: the
// metadata records so far, and an image that includes them.

// placeTopic returns the replicas of each partition of a new topic: the manual assignment if
// there is one, and otherwise an even spread over the brokers.
func (d *draft) placeTopic(spec topicSpec, rng *rand.Rand) ([][]metadata.NodeID, error) {
	if len(spec.assignments) > 0 {
		return d.manualAssignment(spec)
	}
	partitions, replicationFactor := spec.partitions, spec.replicationFactor
	if partitions == -1 {
		partitions = d.brokerConfig().NumPartitions()
	}
	placer := newPlacer(d.image, rng)
	if replicationFactor == -1 {
		replicationFactor = int16(cmp.Or(d.image.ChosenFactor(d.cfg.Broker), placer.atMost(metadata.FullReplicas)))
	}
	switch {
	case replicationFactor <= 0:
		return nil, fmt.Errorf("%w: %d, want at least 1, or -1 for the default", metadata.ErrInvalidReplicationFactor, replicationFactor)
	case partitions <= 0:
		return nil, fmt.Errorf("%w: %d, want at least 1, or -1 for the default", metadata.ErrInvalidPartitions, partitions)
	case int(partitions) >= d.cfg.MaxRecords: // the topic and each partition take one metadata record
		return nil, fmt.Errorf("%w: %d partitions; a request must create fewer than %d",
			metadata.ErrPolicyViolation, partitions, d.cfg.MaxRecords)
	}
	return placer.place(int(partitions), int(replicationFactor))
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
	cordoned       []metadata.NodeID // likewise: the operator has closed these to new replicas
	rackCount      int
	replicasByRack []int // for the partition that is being placed
}

// brokerLoad is a candidate broker and its share of the topic so far.
type brokerLoad struct {
	node            metadata.NodeID
	rack            int // numbered from 0
	fenced          bool
	diskFull        bool        // its disk is full
	excluded        bool        // it gets no replicas
	leaderCount     int         // partitions whose first replica it has
	pendingLeads    int         // those of them that have yet to be placed
	replicaCount    int         // replicas that it has
	followsByLeader map[int]int // by index of a leader: that leader's partitions that it follows
	secondByLeader  map[int]int // likewise, those whose second replica it has
}

// newPlacer returns a placer for a topic without partitions.
func newPlacer(image metadata.Image, rng *rand.Rand) *placer {
	byRack := shuffledBrokersByRack(image, rng)
	p := &placer{rackCount: len(byRack), replicasByRack: make([]int, len(byRack))}
	for b := range image.Brokers() {
		if b.Stopping() {
			p.shuttingDown = append(p.shuttingDown, b.Node)
		} else if image.Cordoned(b.Node) {
			p.cordoned = append(p.cordoned, b.Node)
		}
	}
	// Interleave the racks: take the first broker of each rack, then the second of each, and so on.
	largestRack := 0
	for _, brokers := range byRack {
		largestRack = max(largestRack, len(brokers))
	}
	for i := range largestRack {
		for rackIndex, brokers := range byRack {
			if i >= len(brokers) {
				continue
			}
			b := brokers[i]
			p.brokers = append(p.brokers, brokerLoad{
				node: b.Node, rack: rackIndex, fenced: b.Fenced, diskFull: b.DiskFull,
				followsByLeader: map[int]int{}, secondByLeader: map[int]int{},
			})
		}
	}
	return p
}

// shuffledBrokersByRack returns the brokers that accept replicas, grouped by rack. The order of the
// racks, and of the brokers in each, is random.
func shuffledBrokersByRack(image metadata.Image, rng *rand.Rand) [][]*metadata.Broker {
	var brokers []*metadata.Broker
	for b := range image.Brokers() {
		if !b.Stopping() && image.AcceptsReplicas(b.Node) {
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
	for position, n := range replicas {
		i := p.indexOf(n)
		if i < 0 {
			continue // its broker accepts no new replicas
		}
		load := &p.brokers[i]
		load.replicaCount++
		if position == 0 {
			load.leaderCount++
			continue
		}
		load.followsByLeader[leader]++
		if position == 1 {
			load.secondByLeader[leader]++
		}
	}
}

func (p *placer) indexOf(n metadata.NodeID) int {
	return slices.IndexFunc(p.brokers, func(b brokerLoad) bool { return b.node == n })
}

// atMost limits a replication factor to the brokers, including fenced ones.
func (p *placer) atMost(replicationFactor int) int {
	return max(1, min(replicationFactor, len(p.brokers)))
}

// place returns the replicas of the given number of new partitions.
func (p *placer) place(partitions, replicationFactor int) ([][]metadata.NodeID, error) {
	if replicationFactor > len(p.brokers) {
		return nil, fmt.Errorf("%w: %d, but there are %d brokers%s",
			metadata.ErrInvalidReplicationFactor, replicationFactor, len(p.brokers), p.describeUnavailable())
	}
	if !slices.ContainsFunc(p.brokers, func(b brokerLoad) bool { return !b.fenced }) {
		return nil, fmt.Errorf("%w: %d, but all of the %d brokers are fenced%s",
			metadata.ErrInvalidReplicationFactor, replicationFactor, len(p.brokers), p.describeUnavailable())
	}
	p.excludeFull(replicationFactor)
	leaders := make([]int, partitions)
	for i := range leaders {
		leaders[i] = p.pickLeader()
		p.brokers[leaders[i]].leaderCount++
		p.brokers[leaders[i]].pendingLeads++
	}
	placed := make([][]metadata.NodeID, partitions)
	for i, leader := range leaders {
		placed[i] = p.placePartition(leader, replicationFactor)
	}
	return placed, nil
}

// excludeFull excludes the brokers with a full disk if enough others are unfenced.
func (p *placer) excludeFull(replicationFactor int) {
	usable := 0
	for _, b := range p.brokers {
		if !b.diskFull && !b.fenced {
			usable++
		}
	}
	for i := range p.brokers {
		p.brokers[i].excluded = p.brokers[i].diskFull && usable >= replicationFactor
	}
}

// describeUnavailable lists the unavailable brokers for an error message. As in Kafka,
// the message's broker count includes fenced brokers but not those that are shutting
// down.
func (p *placer) describeUnavailable() (text string) {
	var fenced []metadata.NodeID
	for _, b := range p.brokers {
		if b.fenced {
			fenced = append(fenced, b.node)
		}
	}
	slices.Sort(fenced)
	list := func(label string, brokers []metadata.NodeID) {
		if len(brokers) > 0 {
			text += fmt.Sprintf("; %s: %s", label, strings.Trim(fmt.Sprint(brokers), "[]"))
		}
	}
	list("fenced", fenced)
	list("shutting down, and not counted", p.shuttingDown)
	list("cordoned, and not counted", p.cordoned)
	return text
}

// placePartition chooses the replicas of one partition, the preferred leader first.
func (p *placer) placePartition(leader, replicationFactor int) []metadata.NodeID {
	clear(p.replicasByRack)
	p.brokers[leader].pendingLeads--
	p.countReplica(leader)
	chosen := append(make([]int, 0, replicationFactor), leader)
	for len(chosen) < replicationFactor {
		follower := p.pickFollower(chosen)
		p.brokers[follower].followsByLeader[leader]++
		p.countReplica(follower)
		chosen = append(chosen, follower)
	}
	// The second replica takes over if the leader fails, so spread that position over unfenced brokers.
	slices.SortStableFunc(chosen[1:], func(a, b int) int {
		x, y := &p.brokers[a], &p.brokers[b]
		return cmp.Or(cmp.Compare(boolToInt(x.fenced), boolToInt(y.fenced)), cmp.Compare(x.secondByLeader[leader], y.secondByLeader[leader]))
	})
	if len(chosen) > 1 {
		p.brokers[chosen[1]].secondByLeader[leader]++
	}
	placed := make([]metadata.NodeID, replicationFactor)
	for i, index := range chosen {
		placed[i] = p.brokers[index].node
	}
	return placed
}

// countReplica counts a replica of the current partition for the broker at index i and for its rack.
func (p *placer) countReplica(i int) {
	p.brokers[i].replicaCount++
	p.replicasByRack[p.brokers[i].rack]++
}

// pickLeader returns the index of the broker that leads the next partition: the first of the usable brokers
// with the fewest leaderships. place has checked that there is a candidate.
func (p *placer) pickLeader() int {
	best := -1
	for i := range p.brokers {
		b := &p.brokers[i]
		if b.excluded || b.fenced {
			continue
		}
		if best < 0 || b.leaderCount < p.brokers[best].leaderCount {
			best = i
		}
	}
	return best
}

// pickFollower returns the index of the broker for a partition's next replica. chosen holds
// the indexes of its replicas so far, the leader first.
func (p *placer) pickFollower(chosen []int) int {
	leader := chosen[0]
	best := -1
	// Start after the leader and wrap around, so that ties go to different brokers for different leaders.
	for distance := 1; distance < len(p.brokers); distance++ {
		i := (leader + distance) % len(p.brokers)
		if p.brokers[i].excluded || slices.Contains(chosen, i) {
			continue
		}
		if best < 0 || p.isBetterFollower(i, best, leader) {
			best = i
		}
	}
	return best
}

// isBetterFollower reports whether broker a is a strictly better follower for leader than broker b.
func (p *placer) isBetterFollower(a, b, leader int) bool {
	x, y := &p.brokers[a], &p.brokers[b]
	return cmp.Or(
		cmp.Compare(p.replicasByRack[x.rack], p.replicasByRack[y.rack]),
		cmp.Compare(boolToInt(x.fenced), boolToInt(y.fenced)),
		cmp.Compare(boolToInt(x.diskFull), boolToInt(y.diskFull)),
		cmp.Compare(p.load(x), p.load(y)),
		cmp.Compare(x.followsByLeader[leader], y.followsByLeader[leader]),
	) < 0
}

// load returns a broker's replicas. With racks it includes those that the broker has yet to get as a leader, since the
// last partitions have too little choice to make up for them.
func (p *placer) load(b *brokerLoad) int {
	if p.rackCount > 1 {
		return b.replicaCount + b.pendingLeads
	}
	return b.replicaCount
}

// boolToInt returns 1 for true and 0 for false.
func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}

// manualAssignment validates the assignments of a new topic, and returns the replicas by partition index.
func (d *draft) manualAssignment(spec topicSpec) ([][]metadata.NodeID, error) {
	switch {
	case spec.replicationFactor != -1:
		return nil, fmt.Errorf("%w: with assignments the replication factor must be -1, not %d",
			metadata.ErrInvalidRequest, spec.replicationFactor)
	case spec.partitions != -1:
		return nil, fmt.Errorf("%w: with assignments the number of partitions must be -1, not %d",
			metadata.ErrInvalidRequest, spec.partitions)
	}
	placed := make([][]metadata.NodeID, len(spec.assignments))
	for _, a := range spec.assignments {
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
		if n := len(spec.assignments[0].replicas); len(a.replicas) != n {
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
			return fmt.Errorf("%w: broker %d occurs twice in the replicas of partition %d",
				metadata.ErrInvalidReplicaAssignment, r, partition)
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
	return slices.ContainsFunc(replicas, func(n metadata.NodeID) bool { return isActive(d.image, n) })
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
		if isActive(d.image, n) {
			isr = append(isr, n)
		}
	}
	p := &metadata.Partition{Topic: t.ID, Index: index, Replicas: replicas, ISR: isr, Leader: isr[0]}
	// Prefer the first ISR member that has disk space.
	if i := slices.IndexFunc(isr, func(n metadata.NodeID) bool { return !diskFull(d.image, n) }); i > 0 {
		p.Leader = isr[i]
	}
	if len(isr) < min(d.image.MinISRFor(t.Configs, len(replicas)), len(replicas)) {
		p.ELR = without(replicas, isr)
	}
	return p
}

// isActive reports whether a node may become leader or join an ISR.
func isActive(image metadata.Image, n metadata.NodeID) bool {
	b, ok := image.Broker(n)
	return ok && b.Active()
}
