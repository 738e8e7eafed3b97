package apiauth

// This file has the authorization rules of the APIs that partition leaders serve. A rule runs before the request's
// handler. authorizeAPI checks the permission that the API table lists for the request. removeDenied takes the denied
// entries out of the request, and adds their errors to the response.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

func init() {
	registerRule(produce)
	// Fetch is not checked here, because fetch sessions and delayed fetches outlive a request. Each read
	// is checked against FetchPermission instead.
	registerRule(func(*requestCheck, *kmsg.FetchRequest) {})
	registerRule(func(c *requestCheck, req *kmsg.ListOffsetsRequest) {
		removeDenied(c, "Topics", req.Topics, func(t *kmsg.ListOffsetsRequestTopic) error { return c.authorizeAPI(t.Topic) })
	})
	registerRule(func(c *requestCheck, req *kmsg.DeleteRecordsRequest) {
		removeDenied(c, "Topics", req.Topics, func(t *kmsg.DeleteRecordsRequestTopic) error { return c.authorizeAPI(t.Topic) })
	})
	registerRule(func(c *requestCheck, req *kmsg.OffsetForLeaderEpochRequest) {
		// A client with CLUSTER_ACTION, such as a broker, may ask about every topic.
		if !c.access.AllowsCluster(clusterAction) {
			removeDenied(c, "Topics", req.Topics, func(t *kmsg.OffsetForLeaderEpochRequestTopic) error { return c.authorizeAPI(t.Topic) })
		}
	})
	registerRule(func(c *requestCheck, req *kmsg.DescribeProducersRequest) {
		removeDenied(c, "Topics", req.Topics, func(t *kmsg.DescribeProducersRequestTopic) error {
			if err := metadata.ValidateTopicName(t.Topic); err != nil {
				return err
			}
			return c.authorizeAPI(t.Topic)
		})
	})
}

const produceTopicIDVersion = 13

// produce sets the error of each denied batch. An unknown topic id is left to the handler, which runs on
// the same metadata and must record that the batch's producer sequence was rejected.
func produce(c *requestCheck, req *kmsg.ProduceRequest) {
	// A Produce of a restore or a link chooses its offsets and is exempt from the topic's limits, so it also needs
	// ALTER on the cluster.
	if _, fromLink := linkwire.FenceOf(req); fromLink || backupwire.Restore.In(&req.UnknownTags) {
		if err := c.authorizeCluster(kmsg.ACLOperationAlter); err != nil {
			failBatches(c.batches, err)
			return
		}
	}
	// If any batch is transactional, the whole request needs WRITE on its transactional id, and is denied
	// if it names none.
	transactional := func(e wire.ProduceEntry) bool { return e.Err == nil && e.Batch.Transactional() }
	if slices.ContainsFunc(c.batches, transactional) {
		err := wire.ErrTransactionalIDAuthorization
		if req.TransactionID != nil {
			err = c.authorize(write, authorizer.TransactionalID, *req.TransactionID)
		}
		if err != nil {
			failBatches(c.batches, err)
			return
		}
	}
	// c.batches has one entry for each partition of the request, in order, so each topic takes the next
	// len(t.Partitions) of them.
	batches := c.batches
	for i := range req.Topics {
		t := &req.Topics[i]
		var err error
		if req.Version >= produceTopicIDVersion {
			err = c.authorizeTopicID(c.apiACL.Operation, t.TopicID)
		} else {
			err = c.authorizeAPI(t.Topic)
		}
		if err == wire.ErrTopicAuthorization {
			failBatches(batches[:len(t.Partitions)], err)
		}
		batches = batches[len(t.Partitions):]
	}
}

func failBatches(batches []wire.ProduceEntry, err error) {
	for i := range batches {
		batches[i] = wire.ProduceEntry{Err: err}
	}
}

// FetchPermission returns the permission that a client needs to fetch from a topic. A client that sends
// a replica id (asReplica) needs CLUSTER_ACTION, like a broker.
func FetchPermission(topic string, asReplica bool) Permission {
	if asReplica {
		return Permission{clusterAction, authorizer.Cluster, authorizer.ClusterName}
	}
	return Permission{read, authorizer.Topic, topic}
}
