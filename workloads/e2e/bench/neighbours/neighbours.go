//go:build linux

package main

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// neighbourID is the neighbour's client id and group, and begins its other names.
const neighbourID = "neighbour"

// neighbour describes one kind of careless application. Each function may be nil.
type neighbour struct {
	name            string
	fullSize        int
	settings        []string // of the nodes
	fillsChoreTopic bool     // build creates it
	secured         bool     // the nodes also have a listener with TLS

	build  func(*row, context.Context) error // before the measurement
	burst  func(*row, context.Context) error // before the chores
	expire func(*row, context.Context) error // after them
	count  func(*row, context.Context) (int, error)
}

var neighbours = []neighbour{
	{name: "none", fullSize: 1},
	{name: "groups", fullSize: 100_000, build: (*row).commitInGroups, count: (*row).countGroups, expire: (*row).awaitExpiry},
	{name: "producer-ids", fullSize: 1_000_000, fillsChoreTopic: true,
		build: (*row).writeFromProducers, count: (*row).countProducers, expire: (*row).expireProducers},
	{name: "transactional-ids", fullSize: 100_000, build: (*row).initProducers, count: (*row).countTransactions, expire: (*row).awaitExpiry},
	{name: "partitions", fullSize: 20_000, build: (*row).createPartitions},
	{name: "segments", fullSize: 20_000, fillsChoreTopic: true, build: (*row).writeSegments},
	{name: "acls", fullSize: 20_000, build: (*row).createACLs, count: (*row).countACLs, settings: []string{
		"authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found=true",
	}},
	{name: "join-classic", fullSize: 1000, build: (*row).createSubscribedTopics, burst: joining(classicMember)},
	{name: "join-consumer", fullSize: 1000, build: (*row).createSubscribedTopics, burst: joining(consumerMember)},
	{name: "join-share", fullSize: 1000, build: (*row).createSubscribedTopics, burst: joining(shareMember)},
	{name: "join-streams", fullSize: 1000, build: (*row).createSubscribedTopics, burst: joining(streamsMember)},
	{name: "create-topics", fullSize: 5000, burst: (*row).createManyTopics},
	{name: "delete-topics", fullSize: 5000, build: (*row).createManyTopics, burst: (*row).deleteManyTopics},
	{name: "reconnect", fullSize: 2000, burst: (*row).reconnect},
	{name: "reconnect-secured", fullSize: 1000, secured: true, settings: securedSettings, build: (*row).createUser, burst: (*row).reconnectSecured},
}

func neighbourNames() (names []string) {
	for _, n := range neighbours {
		names = append(names, n.name)
	}
	return names
}

// commitInGroups leaves groups without members, whose offsets all expire at one time.
func (r *row) commitInGroups(ctx context.Context) error {
	const partitions = 12
	if err := r.createTopics(ctx, []string{neighbourID}, partitions, len(r.Nodes)); err != nil {
		return err
	}
	if err := r.produce(ctx, neighbourID, partitions, func(i int) []byte { return batch(i, noProducer, 1) }); err != nil {
		return err
	}
	expiry := time.Now().Add(r.stateLifetime())
	return r.floodCoordinators(ctx, groupCoordinator, func(group string) kmsg.Request {
		return commitRequest(group, neighbourID, partitions, max(time.Until(expiry).Milliseconds(), 1))
	})
}

func (r *row) initProducers(ctx context.Context) error {
	return r.floodCoordinators(ctx, transactionCoordinator, func(id string) kmsg.Request {
		return &kmsg.InitProducerIDRequest{Version: 2, TransactionalID: &id, TransactionTimeoutMillis: 60_000}
	})
}

func (r *row) writeFromProducers(ctx context.Context) error {
	const valueBytes, batchBytes, segments = 10, 80, 8
	return r.fillChoreTopic(ctx, r.size*batchBytes/segments, r.size, func(i int) []byte { return batch(i, int64(i), valueBytes) })
}

func (r *row) writeSegments(ctx context.Context) error {
	return r.fillChoreTopic(ctx, 300, r.size, func(i int) []byte { return batch(i, noProducer, 100) })
}

// createPartitions creates topics of 100 partitions. One in ten gets records, since files take long to create.
func (r *row) createPartitions(ctx context.Context) error {
	const partitions, topicsPerRequest = 100, 10
	topics := max(r.size/partitions, 1)
	for from := 0; from < topics; from += topicsPerRequest {
		names := topicNames(from, min(from+topicsPerRequest, topics))
		if err := r.createTopics(ctx, names, partitions, len(r.Nodes)); err != nil {
			return err
		}
		if err := r.produce(ctx, names[0], partitions, func(i int) []byte { return batch(i, noProducer, 1) }); err != nil {
			return err
		}
	}
	return nil
}

// createACLs creates ACLs for other users' topics, of which half are prefixes.
func (r *row) createACLs(ctx context.Context) error {
	const perRequest = 1000
	patterns := []kmsg.ACLResourcePatternType{kmsg.ACLResourcePatternTypeLiteral, kmsg.ACLResourcePatternTypePrefixed}
	for from := 0; from < r.size; from += perRequest {
		req := &kmsg.CreateACLsRequest{Version: 3}
		for i, name := range topicNames(from, min(from+perRequest, r.size)) {
			req.Creations = append(req.Creations, kmsg.CreateACLsRequestCreation{
				ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: name, ResourcePatternType: patterns[i%2],
				Principal: "User:" + name, Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow,
			})
		}
		resp, err := callOnce[*kmsg.CreateACLsResponse](ctx, r.Nodes[0].Addr, req)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.Results[0].ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

func (r *row) createManyTopics(ctx context.Context) error {
	return r.createTopics(ctx, topicNames(0, r.size), 1, len(r.Nodes))
}

func (r *row) deleteManyTopics(ctx context.Context) error {
	responses, err := r.admin.DeleteTopics(ctx, topicNames(0, r.size)...)
	return cmp.Or(err, responses.Error())
}

// reconnect has all clients connect at once, three times. Each starts as a consumer does, and waits in a fetch.
func (r *row) reconnect(ctx context.Context) error {
	leaders, err := r.leaders(ctx, bystanderID)
	for round := 0; round < 3 && err == nil; round++ {
		err = parallel(ctx, r.size, func(ctx context.Context, i int) error {
			partition := i % len(leaders)
			c, err := dial(ctx, leaders[partition], neighbourID)
			if err != nil {
				return err
			}
			defer c.close()
			fetch := fetchRequest(bystanderID, int32(partition), 0)
			fetch.SessionEpoch, fetch.MinBytes, fetch.MaxWaitMillis = 0, 1<<20, 500
			versions := &kmsg.ApiVersionsRequest{Version: 3, ClientSoftwareName: neighbourID, ClientSoftwareVersion: "1"}
			for _, req := range []kmsg.Request{versions, metadataRequest(bystanderID), fetch} {
				if _, err := c.pipeline(req); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return err
}

// sum sends a request to every node, and adds what count finds in the responses.
func sum[R kmsg.Response](ctx context.Context, r *row, req kmsg.Request, count func(R) (n int, code int16)) (total int, err error) {
	for _, node := range r.Nodes {
		resp, err := callOnce[R](ctx, node.Addr, req)
		if err != nil {
			return 0, err
		}
		n, code := count(resp)
		if code != 0 {
			return 0, kerr.ErrorForCode(code)
		}
		total += n
	}
	return total, nil
}

// countGroups leaves out the bystander's.
func (r *row) countGroups(ctx context.Context) (int, error) {
	n, err := sum(ctx, r, &kmsg.ListGroupsRequest{Version: 5}, func(resp *kmsg.ListGroupsResponse) (int, int16) {
		return len(resp.Groups), resp.ErrorCode
	})
	return n - 1, err
}

func (r *row) countTransactions(ctx context.Context) (int, error) {
	return sum(ctx, r, listTransactions(), func(resp *kmsg.ListTransactionsResponse) (int, int16) {
		return len(resp.TransactionStates), resp.ErrorCode
	})
}

// countProducers ignores the errors of the followers.
func (r *row) countProducers(ctx context.Context) (int, error) {
	return sum(ctx, r, describeProducers(), func(resp *kmsg.DescribeProducersResponse) (int, int16) {
		p := &resp.Topics[0].Partitions[0]
		if p.ErrorCode == kerr.NotLeaderForPartition.Code {
			return 0, 0
		}
		return len(p.ActiveProducers), p.ErrorCode
	})
}

func (r *row) countACLs(ctx context.Context) (int, error) {
	n, err := sum(ctx, r, describeAllACLs(), func(resp *kmsg.DescribeACLsResponse) (int, int16) { return len(resp.Resources), resp.ErrorCode })
	return n / len(r.Nodes), err
}

func (r *row) expireProducers(ctx context.Context) error {
	responses, err := r.admin.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "producer.id.expiration.ms", Value: new("1000")}})
	if err != nil {
		return err
	}
	return cmp.Or(responses[0].Err, r.awaitExpiry(ctx))
}

func (r *row) awaitExpiry(ctx context.Context) error {
	return retry(ctx, 2*time.Second, func() error {
		n, err := r.neighbour.count(r, ctx)
		if err == nil && n > 0 {
			err = fmt.Errorf("%d have not expired", n)
		}
		return err
	})
}
