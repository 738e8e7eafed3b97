// Package exempt records what the checkers of a run let pass. A fault grants a named exemption for a node and a
// partition, which lasts until it is revoked. A check consults it only when it would otherwise fail, so each counted
// use was needed. The package also collects the reasons why parts of a run were not checked at all.
package exempt

import (
	"slices"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/linearizability/history"
)

// Name identifies an exemption. Unless its comment says otherwise, an exemption lasts for the rest of the run.
// go test ./sim/internal/checks -rewrite copies the comments to sim/CHECKS.md.
type Name string

const (
	// AlteredFiles says that a node's files were rolled back, truncated, removed or changed while it was down. Until its
	// disks are replaced, it may find corruption and need a restart, and topics that may lose records may need an
	// unclean election.
	AlteredFiles Name = "altered-files"
	// ClockDrift says that a clock has left the drift bound of leases, so reads may be stale and timeouts wrong. It
	// covers the cluster, because one node's clock times the sessions and leases of others.
	ClockDrift Name = "clock-drift"
	// CorruptFile says that a replica's file, or one that a node's replicas share, was corrupted on a running machine.
	// Until the disks are replaced, it permits reports of corruption, ISR shrinks and the repairs of altered files.
	CorruptFile Name = "corrupt-file"
	// CorruptHeader says that the base offset or leader epoch of a partition's batch may have changed. No CRC covers
	// them. A real consumer would accept such a batch and the simulated ones drop it, so a run in which one is served
	// is not fully checked.
	CorruptHeader Name = "corrupt-header"
	// CorruptResponse says that a node may have served bytes that changed after it had verified them, through a bit flip
	// or pages that a failed sync has dropped. It permits wrong lookups, and invalid batches that the client's CRC
	// check detects.
	CorruptResponse Name = "corrupt-response"
	// DelayCorruptFetch says that a follower has fetched corrupt batches, and pauses for 0.2 s plus as long as that has
	// lasted, up to 1.2 s. Like the other exemptions of delays, it is granted for one wait that has exceeded its bound.
	DelayCorruptFetch Name = "delay-corrupt-fetch"
	// DelayStoreFault says that the object store has had a fault, after which nodes back off.
	DelayStoreFault Name = "delay-store-fault"
	// DelayStoreLimits says that reads of the object store wait for each other for up to 5 s, because of a quota or a
	// small cache.
	DelayStoreLimits Name = "delay-store-limits"
	// FailedDisk says that an injected fault has taken one of a node's data directories offline, or hidden a volume from
	// a start. It justifies the restart that brings that back.
	FailedDisk Name = "failed-disk"
	// LastCopyLost says that simultaneous faults have destroyed every electable copy of a partition. The partition may
	// stay unavailable, but must not serve anything wrong. In a scenario file, it also permits a documented loss to a
	// damaged disk.
	LastCopyLost Name = "last-copy-lost"
	// LateReplica says that a partition elected a leader without a full comparison of logs, because an eligible replica
	// stayed away for pawl.recovery.wait.ms. An operator may have to choose between the logs, but only if the replica has
	// saved no high watermark, or if the partition may lose committed records. In a sequence or a power cut, the
	// partition's situation must allow that repair too.
	LateReplica Name = "late-replica"
	// LittleRoom says that a node has measured no more than a tenth of its disk, or 4 GiB, above the disk reserve. Default
	// dead letters may then lack their copies.
	LittleRoom Name = "little-room"
	// LowSpace says that a node has measured less free space than twice the disk reserve. The leaders of its partitions
	// may then delete parts of segments, and uploaded segments early.
	LowSpace Name = "low-space"
	// ProducerExpiry says that a partition is old enough for producer ids to expire, on each replica by its own clock. It
	// permits sequence errors, and replicas with different producer state.
	ProducerExpiry Name = "producer-expiry"
	// ReadError says that a read has failed, so the node may treat a log as corrupt, until its disks are replaced.
	ReadError Name = "read-error"
	// ReplacedDisk says that one of a node's disks was replaced with an empty one. It justifies unclean elections, a
	// recovery of the quorum, and a stop until then.
	ReplacedDisk Name = "replaced-disk"
	// TrashEviction says that a replica's disk was so full that its topic may leave the trash early.
	TrashEviction Name = "trash-eviction"
)

// Names lists all exemptions in alphabetical order.
func Names() []Name {
	return []Name{
		AlteredFiles, ClockDrift, CorruptFile, CorruptHeader, CorruptResponse,
		DelayCorruptFetch, DelayStoreFault, DelayStoreLimits,
		FailedDisk, LastCopyLost, LateReplica, LittleRoom, LowSpace, ProducerExpiry, ReadError, ReplacedDisk, TrashEviction,
	}
}

// Corruption lists the exemptions under which a node's files are not intact.
func Corruption() []Name { return []Name{AlteredFiles, CorruptFile, ReadError, ReplacedDisk} }

// Scope is what an exemption or a check concerns. Node 0 stands for any node, and an empty topic for any partition.
type Scope struct {
	Node      metadata.NodeID
	Partition history.Partition
}

// Anywhere returns the scope of the whole cluster.
func Anywhere() Scope { return Scope{} }

// Node returns the scope of all partitions on a node.
func Node(id metadata.NodeID) Scope { return Scope{Node: id} }

// Partition returns the scope of all replicas of a partition.
func Partition(p history.Partition) Scope { return Scope{Partition: p} }

func (s Scope) overlaps(other Scope) bool {
	sameNode := s.Node == 0 || other.Node == 0 || s.Node == other.Node
	return sameNode && (s.Partition.Topic == "" || other.Partition.Topic == "" || s.Partition == other.Partition)
}

// Count says how often an exemption was granted, and how often a check would have failed without it.
type Count struct {
	Granted int64 `json:"granted"`
	Used    int64 `json:"used"`
}

// Set holds the exemptions of one run.
type Set struct {
	grants    map[Name][]Scope
	counts    map[string]Count
	unchecked []string
}

// NewSet returns a set without exemptions.
func NewSet() *Set { return &Set{grants: map[Name][]Scope{}, counts: map[string]Count{}} }

// Grant starts an exemption, unless it is in force with the same scope.
func (s *Set) Grant(name Name, scope Scope) {
	if !slices.Contains(s.grants[name], scope) {
		s.grants[name] = append(s.grants[name], scope)
		count := s.counts[string(name)]
		count.Granted++
		s.counts[string(name)] = count
	}
}

// Revoke ends exemptions that were granted for a node.
func (s *Set) Revoke(node metadata.NodeID, names ...Name) {
	for _, name := range names {
		s.grants[name] = slices.DeleteFunc(s.grants[name], func(granted Scope) bool { return granted.Node == node })
	}
}

// Holds reports whether an exemption is in force for any part of a scope. It counts no use, so checks call Excuses.
func (s *Set) Holds(scope Scope, name Name) bool {
	return slices.ContainsFunc(s.grants[name], scope.overlaps)
}

// Excuses is called by a check that is about to fail. It reports whether one of the exemptions holds, and counts a
// use of the first that does.
func (s *Set) Excuses(scope Scope, names ...Name) bool {
	for _, name := range names {
		if s.Holds(scope, name) {
			count := s.counts[string(name)]
			count.Used++
			s.counts[string(name)] = count
			return true
		}
	}
	return false
}

// ExcusesStale is Excuses for a stale response or a wrong timeout, which ClockDrift on any node explains.
func (s *Set) ExcusesStale() bool { return s.Excuses(Anywhere(), ClockDrift) }

// Counts returns the counts of the exemptions that were granted, by name.
func (s *Set) Counts() map[string]Count { return s.counts }

// Skip records that a part of the run was not checked. The reason is a short constant, by which sweeps count runs.
func (s *Set) Skip(reason string) {
	if i, found := slices.BinarySearch(s.unchecked, reason); !found {
		s.unchecked = slices.Insert(s.unchecked, i, reason)
	}
}

// Unchecked returns the distinct reasons that Skip was given, sorted.
func (s *Set) Unchecked() []string { return s.unchecked }
