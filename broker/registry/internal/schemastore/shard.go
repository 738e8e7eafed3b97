// Package schemastore is the coordinator of the schema registry. It keeps the schemas, versions and settings in one
// partition of __pawl_schemas, and applies every rule that needs no parsing. It runs on the runtime of package
// coordination. broker/registry is its client, and has the DESIGN.md of both.
//
// The registry has no Kafka API of its own. Its requests and responses (package registrywire, imported as rw) travel in
// a tagged field of DescribeCluster.
package schemastore

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/coordinator/coordination"
	"github.com/pawlbroker/pawl/broker/metadata"
	rw "github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

// Key is the coordinator key of every request. It maps to partition 0, however many the topic has.
const Key = ""

// Definition describes the coordinator to the runtime. copiedAt is when the node's files were copied, or 0.
func Definition(copiedAt record.Timestamp) coordination.Definition {
	route := &coordination.Routing[*kmsg.DescribeClusterRequest, *kmsg.DescribeClusterResponse]{
		Key: func(*kmsg.DescribeClusterRequest) (string, error) { return Key, nil },
	}
	return coordination.Definition{
		Topic: metadata.Schemas,
		NewShard: func(_ int32, _ record.LeaderEpoch, image metadata.Image) coordination.Shard {
			s := newStore()
			s.rollback.seen.restoredAt = copiedAt
			if t, ok := image.Topic(metadata.Schemas); ok {
				s.rollback.topic = [4]byte(t.ID[:])
			}
			return &shard{store: s}
		},
		Route: func(kmsg.Request) coordination.Route { return route },
	}
}

// ReadEmpty returns the response to a read of a registry whose topic does not exist.
func ReadEmpty(req *kmsg.DescribeClusterRequest) kmsg.Response {
	resp, _ := newStore().serve(req)
	return resp
}

type shard struct {
	store *store
}

// Replay implements coordination.Shard.
func (s *shard) Replay(e coordination.Entry) error {
	if e.Txn != nil { // a client can add any partition to a transaction, which leaves a marker
		return nil
	}
	return s.store.replay(e.Record)
}

// Handle implements coordination.Shard.
func (s *shard) Handle(caller wire.Caller, r *wire.Request, at coordination.EventTime, fx *coordination.Effects) {
	s.store.rollback.wall = at.Wall
	resp, records := s.store.serve(r.Body.(*kmsg.DescribeClusterRequest))
	if len(records) > 0 {
		fx.Writes = append(fx.Writes, coordination.Write{Records: records})
	}
	fx.Reply(caller, resp)
}

// Start implements coordination.Shard.
func (s *shard) Start(image metadata.Image, at coordination.EventTime, _ *coordination.Effects) {
	s.store.rollback.observe(image, at.Wall)
	s.store.noteElection(image)
}

// SetImage implements coordination.Shard.
func (s *shard) SetImage(image metadata.Image, _ metadata.Delta, at coordination.EventTime, _ *coordination.Effects) {
	s.store.rollback.observe(image, at.Wall)
	s.store.noteElection(image)
}

// The registry has no timers.

func (*shard) NextWake() clock.Instant                            { return clock.Never }
func (*shard) Wake(coordination.EventTime, *coordination.Effects) {}

// result is the outcome of an operation: its response, and the records that make it true.
type result struct {
	rw.Response
	records []coordination.Record
}

func (r *result) write(record coordination.Record) { r.records = append(r.records, record) }

// serve decides a request. It changes only the users' shares, which are not stored.
func (s *store) serve(carrier *kmsg.DescribeClusterRequest) (kmsg.Response, []coordination.Record) {
	var res result
	req, err := rw.RequestOf(carrier)
	if err == nil {
		err = s.decide(&req, &res)
	}
	if err == nil {
		err = s.chargeUser(&req, res.records)
	}
	if rejection, ok := errors.AsType[*rw.Error](err); ok {
		res = result{Response: rw.Response{Rejection: *rejection}}
	} else if err != nil {
		return wire.ErrorResponse(carrier, fmt.Errorf("%w: %w", metadata.ErrInvalidRequest, err)), nil
	}
	return res.Wrap(carrier), res.records
}

func (s *store) decide(req *rw.Request, res *result) error {
	if len(req.Subject) > rw.MaxNameBytes {
		return rw.CheckSubject(req.Subject)
	}
	switch req.Op {
	case rw.OpSchemas:
		return s.readSchemas(req, res)
	case rw.OpSchemaByGUID:
		return s.readByGUID(req, res)
	case rw.OpVersion:
		return s.readVersion(req, res)
	case rw.OpLookup:
		return s.lookup(req, res)
	case rw.OpSubject:
		res.State = s.stateOf(req.Subject)
	case rw.OpSettings:
		res.State = s.settingsOf(req.Subject)
	case rw.OpListVersions:
		s.listVersions(req, res)
	case rw.OpListUses:
		return s.listUses(req, res)
	case rw.OpListReferrers:
		return s.listReferrers(req, res)
	case rw.OpListSchemas:
		s.listSchemas(req, res)
	case rw.OpListSettings:
		s.listSettings(req, res)
	case rw.OpPing:
	case rw.OpRegister:
		return s.register(req, res)
	case rw.OpImport:
		return s.importVersion(req, res)
	case rw.OpDeleteVersion:
		return s.deleteVersion(req, res)
	case rw.OpDeleteSubject:
		return s.deleteSubject(req, res)
	case rw.OpSetConfig:
		return s.setConfig(req, res)
	case rw.OpDeleteConfig:
		return s.deleteConfig(req, res)
	case rw.OpSetMode:
		return s.setMode(req, res)
	case rw.OpRestore:
		return s.restore(req, res)
	default:
		return fmt.Errorf("unknown schema registry operation %d", req.Op)
	}
	return nil
}
