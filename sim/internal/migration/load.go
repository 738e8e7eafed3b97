package migration

import (
	"context" //pawl:allow sync the registry client needs one, which is never cancelled
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/registry"
	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/linearizability/history"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
	"github.com/pawlbroker/pawl/storage/record"
)

// The source's topics and groups.
const (
	eventsTopic  = "events"  // gains partitions, and clients delete its records
	tableTopic   = "table"   // compacted
	recentTopic  = "recent"  // created under load, with a short retention
	fragileTopic = "fragile" // created by the endings that lose it or its records

	consumerGroup = "consumers"
	movedGroup    = "moved" // may also commit on the destination
	shareGroup    = "workers"

	// changingSetting gets values that have no effect.
	changingSetting = "max.message.bytes"
)

var (
	allTopics = []string{eventsTopic, tableTopic, recentTopic, fragileTopic}
	// consumed is the partition that has the groups' offsets.
	consumed = history.Partition{Topic: eventsTopic}
)

// load is the clients of the source. They ignore errors, since the checks read what the source has committed.
type load struct {
	*migration
	loops                 loops
	writer, transactional *producer
	admin, committer      client

	hasShareGroup, hasSchemas bool
	serial                    int
	aclChanges                int
	// written is the end of the acknowledged records of the consumed partition, which the groups commit.
	written record.Offset
}

// prepare gives the source what precedes the link.
func (l *load) prepare() {
	l.admin, l.committer = l.source.newClient(), l.source.newClient()
	l.writer, l.transactional = &producer{client: l.source.newClient()}, &producer{client: l.source.newClient(), transactionalID: new("writer")}
	l.hasShareGroup, l.hasSchemas = l.oneIn(3), l.oneIn(3)
	var grants []metadata.ACL
	for _, op := range []kmsg.ACLOperation{kmsg.ACLOperationDescribe, kmsg.ACLOperationDescribeConfigs} {
		grants = append(grants, allow(linkUser, op, kmsg.ACLResourceTypeCluster, "kafka-cluster"),
			allow(linkUser, op, kmsg.ACLResourceTypeTopic, "*"), allow(linkUser, op, kmsg.ACLResourceTypeGroup, "*"))
	}
	l.admin.command(kafka.CreateACLsRequest(append(grants, allow(linkUser, kmsg.ACLOperationRead, kmsg.ACLResourceTypeTopic, "*"))...))
	l.admin.createTopic(eventsTopic, map[string]string{"segment.bytes": "1500"})
	l.admin.createTopic(tableTopic, map[string]string{
		"cleanup.policy": "compact", "segment.bytes": "500", "min.cleanable.dirty.ratio": "0.1", "delete.retention.ms": pick(l.rng, "100", "1000", "60000"),
	})
	for range 1 + l.rng.IntN(8) {
		l.mustWrite(l.writer, consumed)
		l.mustWrite(l.writer, history.Partition{Topic: tableTopic})
	}
	if l.oneIn(2) {
		l.deleteRecords()
	}
}

func allow(user string, op kmsg.ACLOperation, resource kmsg.ACLResourceType, name string) metadata.ACL {
	return metadata.ACL{
		ResourcePattern: metadata.ResourcePattern{Resource: resource, Name: name, Pattern: kmsg.ACLResourcePatternTypeLiteral},
		Principal:       "User:" + user, Host: "*", Operation: op, Permission: kmsg.ACLPermissionTypeAllow,
	}
}

func (l *load) start() {
	l.loops.add(l.migration, 100*time.Millisecond, func() { _ = l.write(l.writer, l.anyPartition()) })
	l.loops.add(l.migration, 300*time.Millisecond, l.transact)
	l.loops.add(l.migration, 300*time.Millisecond, l.commit)
	l.loops.add(l.migration, 300*time.Millisecond, l.administer)
}

// stop leaves no transaction undecided.
func (l *load) stop() {
	l.loops.stop(l.migration)
	l.retry(checkOperations, l.transactional.init)
}

func (l *load) anyPartition() history.Partition {
	return pick(l.rng, l.source.partitions(eventsTopic, tableTopic, tableTopic, recentTopic)...)
}

func (l *load) write(p *producer, to history.Partition) error {
	b := record.NewBuilder()
	for range 1 + l.rng.IntN(4) {
		l.serial++
		// Keys fall out of use, so that a missed tombstone stays the last of its key.
		key, value := fmt.Append(nil, "k", l.serial/20+l.rng.IntN(4)), fmt.Append(nil, l.serial)
		headers := []record.Header{{Key: "h", Value: value}}[:l.rng.IntN(2)]
		b.Append(l.process.Wall()-record.Timestamp(l.rng.IntN(20)), key, pick(l.rng, value, value, value, nil), headers...)
	}
	base, err := p.produce(to, b)
	if err == nil && to == consumed {
		l.written = max(l.written, base+record.Offset(b.Count()))
	}
	return err
}

func (l *load) mustWrite(p *producer, to history.Partition) {
	l.retry(checkOperations, func() error { return l.write(p, to) })
}

func (l *load) transact() {
	for range 1 + l.rng.IntN(3) {
		if l.write(l.transactional, l.anyPartition()) != nil {
			return
		}
		l.sleep(0, 100*time.Millisecond)
	}
	if l.transactional.endTransaction(!l.oneIn(3)) == nil {
		l.note("source transaction")
	}
}

func (l *load) commit() {
	group := pick(l.rng, consumerGroup, consumerGroup, movedGroup)
	req := kafka.OffsetCommitRequest(group, consumed, int64(l.written), "")
	req.Topics[0].Partitions[0].LeaderEpoch = 1000 // above any of the destination
	_, _ = l.committer.sendToCoordinator(groupKey, group, req)
	if l.hasShareGroup {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{
			Topic: consumed.Topic, Partitions: []kmsg.AlterShareGroupOffsetsRequestTopicPartition{{StartOffset: int64(l.written)}},
		}
		reset := &kmsg.AlterShareGroupOffsetsRequest{GroupID: shareGroup, Topics: []kmsg.AlterShareGroupOffsetsRequestTopic{topic}}
		_, _ = l.committer.sendToCoordinator(groupKey, shareGroup, reset)
	}
}

func (l *load) deleteRecords() {
	below := max(l.written-record.Offset(l.rng.IntN(6)), 0)
	l.source.Check.Deleting(consumed, below)
	_, _ = l.admin.send(l.source.leader(consumed), kafka.DeleteRecordsRequest(consumed, below, requestTimeout/2))
}

// administer makes one change that the link must follow.
func (l *load) administer() {
	l.serial++
	var req kmsg.Request
	switch l.rng.IntN(9) {
	case 0:
		l.deleteRecords()
	case 1:
		req = (&kafka.NewTopic{Name: recentTopic, Partitions: 1, Replication: int16(l.source.Config.Nodes), Configs: map[string]string{
			"retention.ms": pick(l.rng, "200", "1000"), "segment.bytes": "300",
		}}).Request()
	case 2:
		req = &kmsg.CreatePartitionsRequest{TimeoutMillis: 500, Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: eventsTopic, Count: 2}}}
	case 3:
		req = kafka.AlterConfigsRequest(kmsg.ConfigResourceTypeTopic, eventsTopic, map[string]string{changingSetting: fmt.Sprint(100_000 + l.serial)})
	case 4:
		req = &kmsg.AlterClientQuotasRequest{Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: new(fmt.Sprint("u", l.rng.IntN(2)))}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1e6, Remove: l.oneIn(2)}},
		}}}
	case 5, 6:
		l.changeACLs()
	default:
		l.registerSchema()
	}
	if req != nil {
		_, _ = l.admin.send(kclient.AnyNode, req)
	}
}

// registerSchema tries to add a subject with a new schema, if the source has schemas.
func (l *load) registerSchema() {
	if !l.hasSchemas {
		return
	}
	content := registrywire.Content{Text: fmt.Sprintf(`{"type":"fixed","name":"f","size":%d}`, l.serial)}
	submission := registry.Submission{Subject: fmt.Sprint("s", l.serial), Content: content}
	if _, _, err := l.admin.registry().Register(context.Background(), submission); err == nil {
		l.note("source schema")
	}
}

// guardedACLs lets a user write to every topic but one.
func guardedACLs(user int) (grant, denial metadata.ACL) {
	grant = allow(fmt.Sprint("u", user), kmsg.ACLOperationWrite, kmsg.ACLResourceTypeTopic, "*")
	denial = grant
	denial.Name, denial.Permission = eventsTopic, kmsg.ACLPermissionTypeDeny
	return grant, denial
}

// changeACLs adds or removes both guardedACLs of a user atomically.
func (l *load) changeACLs() {
	grant, denial := guardedACLs(l.aclChanges / 2)
	req := kafka.CreateACLsRequest(denial, grant)
	if l.aclChanges++; l.aclChanges%2 == 0 {
		req = &kmsg.DeleteACLsRequest{Filters: []kmsg.DeleteACLsRequestFilter{{
			ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny, Principal: &grant.Principal,
			Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
		}}}
	}
	_, _ = l.admin.send(kclient.AnyNode, req)
}
