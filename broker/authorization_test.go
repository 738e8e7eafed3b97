package broker_test

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/broker/wire/api"
	"github.com/pawlbroker/pawl/broker/wire/clientlist"
	"github.com/pawlbroker/pawl/sim/simdisk"
	"github.com/pawlbroker/pawl/storage/record"
)

// securedHost has an authorizer. Its own calls are those of a super user.
type securedHost struct{ *coordinatorHost }

func newSecuredHost(tb testing.TB, topics ...string) securedHost {
	h := securedHost{newCoordinatorHost(tb, simdisk.New(), "transaction.state.log.num.partitions=1",
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users=User:ANONYMOUS")}
	h.want(h.call(newTopics(1, topics...)))
	return h
}

func newTopics(partitions int32, names ...string) *kmsg.CreateTopicsRequest {
	req := &kmsg.CreateTopicsRequest{Version: 7, TimeoutMillis: 1000}
	for _, name := range names {
		req.Topics = append(req.Topics, kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: partitions, ReplicationFactor: 1})
	}
	return req
}

func (h securedHost) decode(user string, req kmsg.Request) wire.Request {
	r, _, err := wire.Decode(wire.AppendRequest(nil, 0, "app", req)[wire.PrefixSize:], 1<<20)
	if err != nil {
		h.tb.Fatal(err)
	}
	r.Principal, r.ClientHost = wire.Principal("User:"+user), "192.0.2.1"
	return r
}

func (h securedHost) as(user string, req kmsg.Request) wire.Body {
	return h.send(h.decode(user, req))()
}

// allow creates ACLs, each written "user operation resource-type name".
func (h securedHost) allow(acls ...string) {
	req := &kmsg.CreateACLsRequest{Version: 3}
	for _, acl := range acls {
		f := strings.Fields(acl)
		c := kmsg.NewCreateACLsRequestCreation()
		c.Principal, c.Host, c.ResourceName, c.PermissionType = "User:"+f[0], "*", f[3], kmsg.ACLPermissionTypeAllow
		c.Operation, _ = kmsg.ParseACLOperation(f[1])
		c.ResourceType, _ = kmsg.ParseACLResourceType(f[2])
		req.Creations = append(req.Creations, c)
	}
	h.want(h.call(req))
}

func (h securedHost) revoke(topic string) {
	h.want(h.call(&kmsg.DeleteACLsRequest{Version: 3, Filters: []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: &topic, ResourcePatternType: kmsg.ACLResourcePatternTypeMatch,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}}))
}

func errorsIn(v reflect.Value) (errs []error) {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.Slice:
		for i := range v.Len() {
			errs = append(errs, errorsIn(v.Index(i))...)
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.Name == "ErrorCode" && value.Int() != 0 {
				errs = append(errs, kerr.ErrorForCode(int16(value.Int())))
			} else if value.Kind() == reflect.Slice {
				errs = append(errs, errorsIn(value)...)
			}
		}
	}
	return errs
}

// want checks all errors of a response, in order.
func (h securedHost) want(resp wire.Body, errs ...error) {
	h.tb.Helper()
	if got := errorsIn(reflect.ValueOf(resp)); !slices.Equal(got, errs) {
		h.tb.Fatalf("%s: got errors %v, want %v", kmsg.NameForKey(resp.Key()), got, errs)
	}
}

func (h securedHost) topicID(name string) (id [16]byte) {
	if t, ok := h.node.Image().Topic(name); ok {
		id = t.ID
	}
	return id
}

func (h securedHost) batch(valueBytes int) record.Batch {
	return record.NewBuilder().Append(h.Wall(), nil, make([]byte, valueBytes)).Build(record.Options{})
}

func (h securedHost) produceRequest(batch record.Batch, topics ...string) *kmsg.ProduceRequest {
	req := &kmsg.ProduceRequest{Version: 13, Acks: -1, TimeoutMillis: 1000}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.ProduceRequestTopic{Topic: name, TopicID: h.topicID(name), Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}})
	}
	return req
}

func (h securedHost) fetchRequest(session, epoch int32, topics ...string) *kmsg.FetchRequest {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.Version, req.SessionID, req.SessionEpoch, p.PartitionMaxBytes = 17, session, epoch, 1<<20
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.FetchRequestTopic{TopicID: h.topicID(name), Partitions: []kmsg.FetchRequestTopicPartition{p}})
	}
	return req
}

// aimAt gives every list of a request one entry, and makes every name and id that of a topic.
func (h securedHost) aimAt(topic string, v reflect.Value) {
	switch field := v.Addr().Interface().(type) {
	case *string:
		*field = topic
	case *[16]byte:
		*field = h.topicID(topic)
	case *[]byte:
		*field = h.batch(1)
	case *kmsg.ConfigResourceType:
		*field = kmsg.ConfigResourceTypeTopic
	case *kmsg.DeleteTopicsRequestTopic:
		field.TopicID = h.topicID(topic)
	case **string:
		*field = &topic
	case interface{ Default() }:
		field.Default()
		for _, value := range v.Fields() {
			h.aimAt(topic, value)
		}
	default:
		if v.Kind() == reflect.Slice {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			h.aimAt(topic, v.Index(0))
		}
	}
}

func TestEveryAPIRequiresItsPermission(t *testing.T) {
	h := newSecuredHost(t)
	h.allow("all all topic *", "all all group *", "all all transactional-id *", "all all cluster kafka-cluster")
	isDenial := func(err error) bool { return strings.Contains(err.Error(), "_AUTHORIZATION_FAILED") }
	for a := range api.All() {
		if a.Client == nil || a.ACL.Public || a.Key == kmsg.ListGroups || a.Key == kmsg.ListTransactions { // listings are filtered instead
			continue
		}
		for version := a.Client.Min; version <= a.Client.Max; version++ {
			h.call(newTopics(1, "target"))
			req := a.Key.Request()
			h.aimAt("target", reflect.ValueOf(req).Elem())
			req.SetVersion(version)
			if produce, ok := req.(*kmsg.ProduceRequest); ok {
				produce.Acks = 1
			}
			if describe, ok := req.(*kmsg.MetadataRequest); ok && version < 12 {
				describe.Topics[0].TopicID = [16]byte{}
			}
			state := func() string { return fmt.Sprint(h.node.Image().Hash(), h.node.Stats().BytesIn) }
			before := state()
			errs := errorsIn(reflect.ValueOf(h.as("nobody", req)))
			if len(errs) == 0 || len(slices.DeleteFunc(slices.Clone(errs), isDenial)) > 0 || state() != before {
				t.Errorf("%s v%d without ACLs: errors %v, state from %s to %s", a.Key.Name(), version, errs, before, state())
			}
			if errs := errorsIn(reflect.ValueOf(h.as("all", req))); slices.ContainsFunc(errs, isDenial) {
				t.Errorf("%s v%d with every permission: %v", a.Key.Name(), version, errs)
			}
		}
	}
}

func TestListingsRevealNoDeniedName(t *testing.T) {
	h := newSecuredHost(t, "open", "secret", "visible")
	h.allow("alice describe topic open", "alice describe topic visible", "alice describe group open", "alice describe transactional-id open")
	h.call(&kmsg.FindCoordinatorRequest{Version: 2, CoordinatorType: 1, CoordinatorKey: "open"})
	h.advance(time.Second)
	for _, name := range []string{"open", "secret"} {
		offsets := []kmsg.OffsetCommitRequestTopicPartition{{}}
		h.want(h.call(&kmsg.OffsetCommitRequest{Version: 8, Group: name, Generation: -1,
			Topics: []kmsg.OffsetCommitRequestTopic{{Topic: "open", Partitions: offsets}, {Topic: "secret", Partitions: offsets}}}))
		id := h.call(&kmsg.InitProducerIDRequest{TransactionalID: &name, TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1}).(*kmsg.InitProducerIDResponse)
		h.want(h.call(&kmsg.AddPartitionsToTxnRequest{TransactionalID: name, ProducerID: id.ProducerID, ProducerEpoch: id.ProducerEpoch,
			Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: "secret", Partitions: []int32{0}}}}))
	}
	for _, req := range []kmsg.Request{
		&kmsg.MetadataRequest{},
		&kmsg.MetadataRequest{Version: 12},
		&kmsg.MetadataRequest{Version: 12, Topics: []kmsg.MetadataRequestTopic{{TopicID: h.topicID("open")}, {TopicID: h.topicID("secret")}}},
		&kmsg.DescribeTopicPartitionsRequest{ResponsePartitionLimit: 1, Cursor: &kmsg.DescribeTopicPartitionsRequestCursor{Topic: "o"}},
		&kmsg.ListGroupsRequest{},
		kmsg.NewPtrListTransactionsRequest(),
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"open"}},
		&kmsg.OffsetFetchRequest{Version: 7, Group: "open"},
		&kmsg.OffsetFetchRequest{Version: 8, Groups: []kmsg.OffsetFetchRequestGroup{{Group: "open", MemberEpoch: -1}}},
		&kmsg.DeleteTopicsRequest{Version: 6, TimeoutMillis: 1000, Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: h.topicID("open")}, {TopicID: h.topicID("secret")}}},
	} {
		has := func(resp wire.Body, name string) bool {
			return bytes.Contains(resp.(kmsg.Response).AppendTo(nil), []byte(name))
		}
		if filtered, full := h.as("alice", req), h.call(req); !has(filtered, "open") || has(filtered, "secret") || !has(full, "secret") {
			t.Errorf("%T v%d: alice gets %+v, a super user %+v", req, req.GetVersion(), filtered, full)
		}
	}
}

func TestAutoCreationNeedsCreate(t *testing.T) {
	h := newSecuredHost(t)
	h.allow("alice describe topic *", "alice create topic mine", "alice describe transactional-id x")
	h.want(h.as("alice", &kmsg.MetadataRequest{Version: 1, Topics: []kmsg.MetadataRequestTopic{{Topic: new("mine")}, {Topic: new("other")}, {Topic: new(metadata.TransactionState)}}}),
		kerr.TopicAuthorizationFailed, kerr.TopicAuthorizationFailed)
	if h.topicID("mine") == [16]byte{} || h.topicID("other") != [16]byte{} {
		t.Error("want only the topic mine created")
	}
	// A coordinator's topic is the broker's own.
	h.want(h.as("alice", &kmsg.FindCoordinatorRequest{Version: 2, CoordinatorType: 1, CoordinatorKey: "x"}))
}

func TestControllerAuthorizesTheOriginalClient(t *testing.T) {
	h := newSecuredHost(t)
	forwarded := h.decode("alice", newTopics(1, "new"))
	forwarded.Forwarded = true
	auto := newTopics(1, "new")
	forwarded.Context().Attach(&auto.UnknownTags)
	for _, r := range []wire.Request{forwarded, {Body: auto}} {
		r.Peer = 2
		h.seq++
		h.node.Step(broker.Request{Caller: broker.Caller{Conn: 2, Seq: h.seq}, Request: r})
		h.advance(time.Second)
		h.want(h.replies[h.seq], kerr.TopicAuthorizationFailed)
	}
}

func TestTransactionsNeedEveryPermission(t *testing.T) {
	h := newSecuredHost(t, "secret")
	h.allow("alice write topic t", "alice write transactional-id mine")
	h.want(h.as("alice", kmsg.NewPtrInitProducerIDRequest()))
	h.want(h.as("bob", kmsg.NewPtrInitProducerIDRequest()), kerr.ClusterAuthorizationFailed)
	produce := h.produceRequest(record.NewBuilder().Append(h.Wall(), nil, nil).Build(record.Options{Producer: &record.Producer{ID: 1}, Transactional: true}), "t")
	produce.TransactionID = new("other")
	h.want(h.as("alice", produce), kerr.TransactionalIDAuthorizationFailed)
	h.want(h.as("alice", &kmsg.AddPartitionsToTxnRequest{TransactionalID: "mine", Topics: []kmsg.AddPartitionsToTxnRequestTopic{
		{Topic: "t", Partitions: []int32{0, 100}}, {Topic: "secret", Partitions: []int32{0}},
	}}), kerr.OperationNotAttempted, kerr.UnknownTopicOrPartition, kerr.TopicAuthorizationFailed)
	h.want(h.as("alice", &kmsg.AddOffsetsToTxnRequest{TransactionalID: "mine", Group: "g"}), kerr.GroupAuthorizationFailed)
	commit := &kmsg.TxnOffsetCommitRequest{TransactionalID: "mine", Group: "g", Topics: []kmsg.TxnOffsetCommitRequestTopic{
		{Topic: "t", Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{}}},
	}}
	h.want(h.as("alice", commit), kerr.GroupAuthorizationFailed)
	h.allow("alice read group g")
	h.want(h.as("alice", commit), kerr.TopicAuthorizationFailed)
}

func TestRevocationReachesFetches(t *testing.T) {
	h := newSecuredHost(t)
	h.allow("alice read topic t", "bob read topic t")
	session := h.as("alice", h.fetchRequest(0, 0, "t")).(*wire.FetchResponse).SessionID
	h.want(h.as("bob", h.fetchRequest(session, 1)), kerr.FetchSessionIDNotFound)
	h.want(h.as("bob", h.fetchRequest(session, -1))) // does not close it
	h.want(h.as("alice", h.fetchRequest(session, 1)))
	asReplica := h.fetchRequest(0, -1, "t")
	asReplica.ReplicaState.ID = 2
	h.want(h.as("alice", asReplica), kerr.TopicAuthorizationFailed)

	long := h.fetchRequest(0, -1, "t")
	long.MinBytes, long.MaxWaitMillis = 1, 300_000 // longer than the host waits
	delayed := h.send(h.decode("alice", long))
	h.revoke("t")
	h.want(delayed(), kerr.TopicAuthorizationFailed)
	h.want(h.as("alice", h.fetchRequest(session, 2)), kerr.TopicAuthorizationFailed)
	h.allow("alice read topic t")
	h.want(h.as("alice", h.fetchRequest(session, 3)))
}

func TestRegexSubscriptionFollowsACLs(t *testing.T) {
	h := newSecuredHost(t, "a1", "a2")
	h.allow("alice read group g", "alice read topic a1", "bob describe group g")
	beat := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	beat.Version, beat.Group, beat.MemberID, beat.RebalanceTimeoutMillis = 1, "g", "m", 60_000
	beat.SubscribedTopicRegex, beat.Topics = new("a.*"), []kmsg.ConsumerGroupHeartbeatRequestTopic{}
	wantAssigned := func(topic string) {
		t.Helper()
		var resp *kmsg.ConsumerGroupHeartbeatResponse
		for range 2 {
			h.advance(11 * time.Second)
			resp = h.as("alice", beat).(*kmsg.ConsumerGroupHeartbeatResponse)
			h.want(resp)
			beat.MemberEpoch = resp.MemberEpoch
		}
		if got := resp.Assignment.Topics; len(got) != 1 || got[0].TopicID != h.topicID(topic) {
			t.Fatalf("assigned %v, want only %s", got, topic)
		}
	}
	wantAssigned("a1")
	h.revoke("a1")
	h.allow("alice read topic a2")
	wantAssigned("a2")
	describe := &kmsg.ConsumerGroupDescribeRequest{Groups: []string{"g"}}
	h.want(h.as("alice", describe))
	h.want(h.as("bob", describe), kerr.TopicAuthorizationFailed)
	beat.SubscribedTopicNames = []string{"a1"}
	h.want(h.as("alice", beat), kerr.TopicAuthorizationFailed)
}

func TestRequestsWaitForTheACLs(t *testing.T) {
	h := newSecuredHost(t)
	h.allow("alice describe cluster kafka-cluster")
	h.stop()
	h.boot()
	req := &kmsg.DescribeLogDirsRequest{Version: 4}
	alice, bob := h.send(h.decode("alice", req)), h.send(h.decode("bob", req))
	h.want(alice())
	h.want(bob(), kerr.ClusterAuthorizationFailed)
}

func TestACLRequestsAreAtomicAndBounded(t *testing.T) {
	h := newSecuredHost(t)
	create := &kmsg.CreateACLsRequest{Version: 3}
	for i := range 10_001 {
		create.Creations = append(create.Creations, kmsg.CreateACLsRequestCreation{
			ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: fmt.Sprint(i), ResourcePatternType: kmsg.ACLResourcePatternTypePrefixed,
			Principal: "User:alice", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
		})
	}
	h.want(h.call(create), slices.Repeat([]error{kerr.PolicyViolation}, 10_001)...)
	create.Creations = create.Creations[:1000]
	create.Creations[0].Principal, create.Creations[1].Operation = "alice", kmsg.ACLOperationAny
	h.want(h.call(create), kerr.InvalidRequest, kerr.InvalidRequest)
	all := []kmsg.DeleteACLsRequestFilter{{
		ResourceType: kmsg.ACLResourceTypeAny, ResourcePatternType: kmsg.ACLResourcePatternTypeAny,
		Operation: kmsg.ACLOperationAny, PermissionType: kmsg.ACLPermissionTypeAny,
	}}
	h.want(h.call(&kmsg.DeleteACLsRequest{Version: 3, Filters: slices.Repeat(all, 200)}), slices.Repeat([]error{kerr.InvalidRequest}, 200)...)
	h.revoke("234") // matches the prefixes 2, 23 and 234
	if n := h.node.Image().ACLs().Len(); n != 995 {
		t.Errorf("%d ACLs, want 995", n)
	}
}

func TestRebalancingNeedsAlter(t *testing.T) {
	h := newSecuredHost(t)
	h.allow("alice describe cluster kafka-cluster")
	status, cancel := wire.BalanceRequest{Action: wire.BalanceStatus}.Request(), wire.BalanceRequest{Action: wire.BalanceCancel}.Request()
	h.want(h.as("alice", status))
	h.want(h.as("alice", cancel), kerr.ClusterAuthorizationFailed)
	h.want(h.as("bob", status), kerr.ClusterAuthorizationFailed)
}

func TestBootstrapUserIsCreatedOnce(t *testing.T) {
	h := newSecuredHost(t)
	h.cfg.SnapshotEntries = 1
	h.cfg.BootstrapUsers = []metadata.SCRAMCredential{{User: "admin", Mechanism: metadata.SCRAMSHA512, Iterations: 4096, Salt: []byte("salt")}}
	describe := &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "admin"}}}
	h.restart()
	h.want(h.call(describe))
	h.want(h.call(&kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "admin", Mechanism: 2}}}))
	h.restart()
	h.want(h.call(describe), kerr.ResourceNotFound)
}

func TestAlterSCRAMCredentialsValidatesEachUser(t *testing.T) {
	h := newSecuredHost(t)
	req := &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "missing", Mechanism: 1}}}
	add := func(name string, mechanism int8, iterations int32, saltBytes int) {
		req.Upsertions = append(req.Upsertions, kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			Name: name, Mechanism: mechanism, Iterations: iterations, Salt: make([]byte, saltBytes), SaltedPassword: make([]byte, 32)})
	}
	add("good", 1, 4096, 255)
	add("twice", 1, 4096, 16)
	add("twice", 2, 4096, 16)
	add("mechanism", 3, 4096, 16)
	add("weak", 1, 4095, 16)
	add("salt", 1, 4096, 256)
	h.want(h.call(req), kerr.ResourceNotFound, kerr.DuplicateResource, kerr.UnsupportedSaslMechanism, kerr.UnacceptableCredential, kerr.UnacceptableCredential)
	if got := h.call(&kmsg.DescribeUserSCRAMCredentialsRequest{}).(*kmsg.DescribeUserSCRAMCredentialsResponse).Results; len(got) != 1 || got[0].User != "good" {
		t.Errorf("users: %+v", got)
	}
}

func TestListingClientsNeedsDescribeOnTheCluster(t *testing.T) {
	h, req := newSecuredHost(t), clientlist.Request("")
	req.Version = 4
	h.allow("alice describe cluster kafka-cluster")
	for user, want := range map[string]bool{"alice": true, "bob": false} {
		listed := false
		clientlist.Complete(h.as(user, req).(*kmsg.DescribeLogDirsResponse), func() []clientlist.Client {
			listed = true
			return nil
		}).AppendTo(nil)
		if listed != want {
			t.Errorf("%s gets the list: %v", user, listed)
		}
	}
}
