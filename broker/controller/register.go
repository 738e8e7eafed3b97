package controller

import (
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/control/dirreport"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// BrokerRegistration
//
// Behavior:
//   - A wrong cluster id is INCONSISTENT_CLUSTER_ID, a missing client listener
//     INVALID_REGISTRATION, and a broker that does not support the cluster's feature
//     level UNSUPPORTED_VERSION.
//   - While a broker is registered and unfenced it may be alive, so another process with
//     its id gets DUPLICATE_BROKER_REGISTRATION and retries. If the old process is dead,
//     it is fenced soon (see Sessions). The controller's own node is exempt, since its
//     old process has certainly ended.
//   - A new process gets a new broker epoch (KIP-380) and leaves all ISRs. A process that
//     registers again keeps its epoch, so that its in-flight requests stay valid
//     (KAFKA-16952).
//   - A broker starts fenced, until it has replayed its registration. The controller's
//     own broker starts unfenced.
//   - A replica that leaves the ISR may join the ELR however its process ended, because acknowledged records
//     are synced (KIP-966). It is marked as restarted, since its files may have been truncated or restored
//     from a backup.
//   - A replica may lack committed records, and so is kept out of the ELR, in three cases. The broker reports
//     its log as corrupt. Or the log was in the broker's first data directory, and that has been replaced
//     (KAFKA-14139); log_dirs.go covers the other directories. Or the topic has pawl.flush=os, which
//     acknowledges records without a sync, and the shutdown was unclean. A shutdown was unclean if the
//     request's previous broker epoch is not the registered one (KAFKA-15586).
//   - The only replica of a partition stays its leader even if its log is corrupt, since there is no
//     alternative. It does not stay the leader if its directory has been replaced.
//   - In a partition with followers, or after an unclean shutdown with pawl.flush=os, a restarted leader
//     never continues its leader epoch. Followers or consumers may have seen unsynced records that it has
//     lost, and it would write different records at their offsets.
//
// Source: KIP-631, KIP-858 (directories), KIP-966.

// peerListener names the listener of a registration that other nodes connect to. The
// first listener with another name is the one for clients.
const peerListener = "PEER"

// registration is a validated BrokerRegistration request.
type registration struct {
	metadata.RegisterBroker
	damaged  []wire.DamagedLog // the logs that the broker reports as corrupt
	clean    bool              // the previous process shut down cleanly
	keptLogs bool              // the directory id is new, but the partition logs survived
	dirs     *dirreport.Report // the broker's data directories, or nil if it reports none
}

func init() { handle((*Controller).RegisterBroker) }

// RegisterBroker handles a BrokerRegistration request.
func (c *Controller) RegisterBroker(m metadata.Image, req *kmsg.BrokerRegistrationRequest) Result {
	resp := kmsg.NewPtrBrokerRegistrationResponse()
	resp.Version = req.Version
	r, err := c.registration(m, req)
	s := c.sequence(m)
	if err == nil {
		resp.BrokerEpoch, err = s.register(&r)
	}
	if err != nil {
		resp.ErrorCode, resp.BrokerEpoch = wire.Code(err), -1
	} else {
		// Store the broker's listeners and role. A controller that runs at a new address may belong to a copy
		// of the cluster, so it marks the registered addresses of the other nodes as stale, which hides them
		// from clients. The address in this registration is current, so its mark is removed.
		recordListeners(s, r.Node, &req.UnknownTags)
		recordRole(s, r.Node, &req.UnknownTags)
		markStaleAddresses(s, m, r.Node)
		confirmAddress(s, r.Node)
	}
	return s.result(resp)
}

// registration validates a request and decodes it, including the fields that pawl adds as tags.
func (c *Controller) registration(m metadata.Image, req *kmsg.BrokerRegistrationRequest) (registration, error) {
	r := registration{RegisterBroker: metadata.RegisterBroker{Node: metadata.NodeID(req.BrokerID), Incarnation: req.IncarnationID}}
	if req.ClusterID != c.cfg.ClusterID {
		return r, fmt.Errorf("%w: broker %d has cluster id %s, want %s", metadata.ErrInconsistentClusterID, r.Node, req.ClusterID, c.cfg.ClusterID)
	}
	if err := m.FeatureLevel().CheckSupported(wire.SupportedLevel(req)); err != nil {
		return r, err
	}
	listening := false
	for i := range req.Listeners {
		l := &req.Listeners[i]
		switch host := strings.Clone(l.Host); {
		case l.Name == peerListener:
			r.PeerHost, r.PeerPort = host, int32(l.Port)
		case !listening:
			listening, r.Host, r.Port = true, host, int32(l.Port)
		}
	}
	if r.Node < 0 || !listening {
		return r, fmt.Errorf("%w: broker %d has no client listener", metadata.ErrInvalidRegistration, r.Node)
	}
	if req.Rack != nil {
		r.Rack = strings.Clone(*req.Rack)
	}
	if len(req.LogDirs) > 0 {
		r.Directory = req.LogDirs[0]
	}
	var ok bool
	if r.damaged, ok = damagedLogs(&req.UnknownTags); !ok {
		return r, fmt.Errorf("%w: broker %d sent a malformed list of corrupt logs", metadata.ErrInvalidRegistration, r.Node)
	}
	if r.dirs, ok = dirReport(m, &req.UnknownTags); !ok {
		return r, fmt.Errorf("%w: broker %d sent a malformed list of directories", metadata.ErrInvalidRegistration, r.Node)
	}
	old, ok := m.Broker(r.Node)
	r.clean = ok && req.PreviousBrokerEpoch == int64(old.Epoch)
	// A broker that has lost only its metadata log gets a new directory id, but still has its partition
	// logs. That claim is accepted only from LevelRecovery on, where an election compares the logs of
	// restarted replicas.
	_, kept := wire.GetTag(&req.UnknownTags, wire.TagKeptLogs)
	r.keptLogs = kept && m.FeatureLevel() >= metadata.LevelRecovery
	// If a different directory is now listed first, the logs in it are not those of the old first one.
	if before := m.LogDirs(r.Node); before != nil && r.dirs != nil && before.Dirs[0].ID != r.dirs.Dirs[0].ID {
		r.keptLogs = false
	}
	return r, nil
}

// damagedLogs returns the logs that a broker reports as corrupt. It returns false if the
// tag is malformed.
func damagedLogs(tags *kmsg.Tags) ([]wire.DamagedLog, bool) {
	b, ok := wire.GetTagBytes(tags, wire.TagDamaged)
	if !ok {
		return nil, true
	}
	return wire.DecodeDamaged(b)
}

// register adds the records of a registration, and returns the broker's epoch.
func (s *sequence) register(r *registration) (int64, error) {
	old, exists := s.image.Broker(r.Node)
	switch {
	case exists && old.Incarnation == r.Incarnation:
		// The same process registers again. It keeps its epoch and state, and needs a record only if
		// another field, such as its address, has changed.
		b := r.RegisterBroker
		b.Epoch, b.Fenced, b.InShutdown = old.Epoch, old.Fenced, old.InShutdown
		b.DiskFull = old.DiskFull
		if b.String() != old.String() {
			s.records = append(s.records, &b)
		}
		return int64(b.Epoch), nil
	case exists && !old.Fenced && r.Node != s.cfg.Node:
		return -1, fmt.Errorf("%w: broker %d, at %s:%d", metadata.ErrDuplicateBroker, r.Node, old.Host, old.Port)
	}
	s.replace(r, old)
	return int64(r.Epoch), nil
}

// replace adds the records that register a new process in place of old, which is nil for a new broker. It
// sets r.Epoch to the new broker epoch.
//
// The records are the registration, the broker's data directories, and the partition changes that take away
// the old process's leaderships. Only a prefix of them may commit, so the partition changes precede the
// registration: otherwise the new process could inherit a leadership that it must not have.
func (s *sequence) replace(r *registration, old *metadata.Broker) {
	b := r.RegisterBroker
	b.Epoch, b.Fenced = s.image.NextBrokerEpoch(), true
	r.Epoch = b.Epoch
	// The elections in changesForRestart must see the broker as fenced.
	s.preview(&b)
	dirs := s.registeredDirs(r.Node, r.dirs)
	changes := s.changesForRestart(r, old)
	if r.Node != s.cfg.Node {
		s.records = append(slices.Concat(s.records, changes, dirs), &b)
		return
	}
	// The controller's own broker starts unfenced, so it can be elected in the same decision. If it was
	// fenced or unregistered until now, it has no leadership to inherit, and the registration goes first, so
	// that it is unfenced before it is elected.
	registered := b
	registered.Fenced = false
	// Unfence the broker in the scratch image, for the elections.
	s.preview(&metadata.BrokerChange{Node: b.Node, Epoch: b.Epoch})
	elections := append(s.withElections(b.Node, changes), dirs...)
	if old != nil && !old.Fenced {
		s.records = append(append(s.records, elections...), &registered)
	} else {
		s.records = append(append(s.records, &registered), elections...)
	}
}

// changesForRestart returns the partition changes that follow from the end of the old process, in the order
// of PartitionsOf. The broker leaves each ISR, and also the eligible leader replicas (ELR) if it may lack
// committed records.
func (s *sequence) changesForRestart(r *registration, old *metadata.Broker) []metadata.Record {
	node := []metadata.NodeID{r.Node}
	// wiped: the first data directory was replaced, and its logs are gone. A zero id is an unknown one.
	wiped := old != nil && r.Directory != old.Directory && old.Directory != [16]byte{} && !r.keptLogs
	var records []metadata.Record
	for p := range s.image.PartitionsOf(r.Node) {
		// single: the partition has one replica, apart from any that a reassignment is adding, and no other
		// node is in its ISR or ELR.
		//
		// lost: this replica's log was in the wiped directory (a zero DirID means the first), or it is
		// corrupt and the partition is not single.
		//
		// incomplete: the replica may lack committed records, because its log is lost or because an unclean
		// shutdown may have dropped records that were acknowledged without a sync.
		single := len(originalReplicas(p)) == 1 && len(without(slices.Concat(p.ISR, p.ELR), node)) == 0
		lost := wiped && s.image.AssignedDir(r.Node, p.Topic, p.Index) == metadata.DirID{} || !single && r.isDamaged(p)
		offline := s.image.Offline(r.Node, p) // its directory has failed; it is checked when that returns
		incomplete := lost || !r.clean && !offline && s.ackedWithoutSync(p)
		// A partition's only replica keeps its leadership and its leader epoch if it has lost no committed
		// record. It has no follower that could have seen its unsynced records.
		if single && !incomplete && len(p.Replicas) == 1 && !offline {
			continue
		}
		to := *p
		to.ISR = without(p.ISR, node)
		if s.image.FeatureLevel() >= metadata.LevelRecovery {
			// Mark the replica, so that its log is compared with the others in the ELR before it is
			// elected.
			to.Restarted = slices.Concat(p.Restarted, node)
		}
		var q *metadata.Partition
		if incomplete {
			to.ELR = without(p.ELR, node)
			q = s.change(p, to, online, incompleteReplica{r.Node, lost})
		} else {
			q = s.change(p, to, online)
		}
		if q != nil {
			records = append(records, q)
		}
	}
	return records
}

// withElections merges changes, the result of changesForRestart, with elections for the
// node's leaderless partitions. It returns at most one record per partition.
func (s *sequence) withElections(n metadata.NodeID, changes []metadata.Record) []metadata.Record {
	var records []metadata.Record
	for p := range s.image.PartitionsOf(n) {
		latest := p
		// changes is in the order of this loop, so only its first record can be for p.
		if len(changes) > 0 {
			if q := changes[0].(*metadata.Partition); q.Topic == p.Topic && q.Index == p.Index {
				latest, changes = q, changes[1:]
			}
		}
		if latest.Leader == metadata.NoNode {
			if q := s.change(latest, *latest, online); q != nil {
				latest = q
			}
		}
		if latest != p {
			records = append(records, latest)
		}
	}
	return records
}

func (r *registration) isDamaged(p *metadata.Partition) bool {
	return slices.ContainsFunc(r.damaged, func(d wire.DamagedLog) bool { return d.Topic == p.Topic && d.Index == p.Index })
}

// ackedWithoutSync reports whether a power failure can lose acknowledged records of the
// partition (pawl.flush=os).
func (s *sequence) ackedWithoutSync(p *metadata.Partition) bool {
	t, ok := s.image.TopicByID(p.Topic)
	return ok && t.Config(s.broker()).PageCache
}
