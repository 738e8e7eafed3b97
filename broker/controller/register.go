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
//   - Acknowledged records are synced, so a replica stays an eligible leader however its
//     process ended (KIP-966). It is marked as restarted, because its files may have been
//     truncated or restored from a backup.
//   - A replica is not eligible if the broker reports its log as corrupt, if the broker
//     has a different data directory (KAFKA-14139), or if the topic has pawl.flush=os and
//     the shutdown was unclean. A shutdown was unclean if the request's previous broker
//     epoch is not the registered one (KAFKA-15586).
//   - With several data directories, "different" refers to the first; see log_dirs.go for the others.
//   - A partition with a single replica keeps its leader even if the log is corrupt,
//     since there is no alternative. That does not apply to a different data directory.
//   - However, a leader exposes unsynced records to its followers, and with pawl.flush=os
//     to consumers. A process that may have lost such records must not lead in the same
//     leader epoch, in which it would write different records at their offsets.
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
		// Store the listeners and role. If the controller has moved, mark the other nodes' addresses as
		// stale; this node's is current.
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
func (s *sequence) replace(r *registration, old *metadata.Broker) {
	b := r.RegisterBroker
	b.Epoch, b.Fenced = s.image.NextBrokerEpoch(), true
	r.Epoch = b.Epoch
	// preview changes only the scratch image. The elections in changesForRestart then see the broker as
	// fenced. The records themselves are added below, in an order of which any prefix is safe to commit.
	s.preview(&b)
	dirs := s.registeredDirs(r.Node, r.dirs)
	changes := s.changesForRestart(r, old)
	if r.Node != s.cfg.Node {
		s.records = append(slices.Concat(s.records, changes, dirs), &b)
		return
	}
	// The controller's own broker starts unfenced, so it can be elected in the same decision. If its old
	// process is still unfenced, the partition changes go first, so that a partly committed decision
	// never leaves the new process with the old one's leadership.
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
		// single: no other replica has the data.
		//
		// lost: this replica's log was in the wiped directory (a zero DirID means the first), or is corrupt
		// while another replica has the data.
		//
		// incomplete: it may lack committed records, because its log is lost or because an unclean shutdown
		// may have dropped records that were acknowledged without a sync.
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
		// change elects a leader if necessary, and returns the record, or nil if nothing changes.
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
