package apiauth

// This file has the authorization rules of the transaction APIs and InitProducerId. c.tableACL checks
// the permission that the API table lists for the API, on a named resource, and c.require rejects the
// whole request if it is given an error.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/internal/access/authorizer"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// txnOffsetTopicIDVersion is the first version of TxnOffsetCommit that names topics by id.
const txnOffsetTopicIDVersion = 6

func init() {
	single(func(req *kmsg.EndTxnRequest) string { return req.TransactionalID })
	rule(func(c *check, req *kmsg.AddOffsetsToTxnRequest) {
		c.requireTransactionAndGroup(req.TransactionalID, req.Group)
	})
	rule(func(c *check, req *kmsg.TxnOffsetCommitRequest) {
		if c.requireTransactionAndGroup(req.TransactionalID, req.Group) {
			narrow(c, "Topics", req.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) error {
				if req.Version >= txnOffsetTopicIDVersion {
					return c.topicID(read, t.TopicID)
				}
				return c.topic(read, t.Topic)
			})
		}
	})
	rule(func(c *check, _ *kmsg.WriteTxnMarkersRequest) {
		// Either CLUSTER_ACTION or the API table's permission on the cluster is enough.
		if !c.access.AllowsCluster(clusterAction) {
			c.require(c.tableACL(authorizer.ClusterName))
		}
	})
	rule(initProducerID)
	rule(addPartitionsToTxn)
	rule(describeTransactions)
	rule(listTransactions)
}

func (c *check) requireTransactionAndGroup(transactionalID, group string) bool {
	return c.require(c.tableACL(transactionalID)) && c.require(c.authorize(read, authorizer.Group, group))
}

// initProducerID needs WRITE on the transactional id. Without one, it needs WRITE on any topic or
// IDEMPOTENT_WRITE on the cluster.
func initProducerID(c *check, req *kmsg.InitProducerIDRequest) {
	if req.TransactionalID != nil {
		c.require(c.authorize(write, authorizer.TransactionalID, *req.TransactionalID))
	} else if !c.access.WritesAnyTopic() {
		c.require(c.tableACL(authorizer.ClusterName))
	}
}

// addPartitionsToTxn rejects the whole request if any topic is denied; the permitted partitions then get
// OPERATION_NOT_ATTEMPTED. Versions from 4 on are for brokers, and need CLUSTER_ACTION.
func addPartitionsToTxn(c *check, req *kmsg.AddPartitionsToTxnRequest) {
	if req.Version >= 4 {
		if err := c.cluster(clusterAction); err != nil {
			c.respond(&kmsg.AddPartitionsToTxnResponse{Version: req.Version, ErrorCode: wire.Code(err)})
		}
		return
	}
	denied := func(t kmsg.AddPartitionsToTxnRequestTopic) bool {
		return metadata.IsInternal(t.Topic) || c.topic(write, t.Topic) != nil
	}
	// Stop here if the transactional id is denied, which has rejected the request, or if no topic is
	// denied, which lets the request through.
	if !c.require(c.tableACL(req.TransactionalID)) || !slices.ContainsFunc(req.Topics, denied) {
		return
	}
	// Start with OPERATION_NOT_ATTEMPTED for every partition, and overwrite it for denied and unknown ones.
	resp := wire.ErrorResponse(req, metadata.ErrNotAttempted).(*kmsg.AddPartitionsToTxnResponse)
	resp.ErrorCode = wire.CodeNone
	for i, t := range req.Topics {
		topic, exists := c.image.Topic(t.Topic)
		isDenied := denied(t)
		for j, index := range t.Partitions {
			if code := &resp.Topics[i].Partitions[j].ErrorCode; isDenied {
				*code = wire.Code(wire.ErrTopicAuthorization)
			} else if !exists || index < 0 || index >= topic.Partitions {
				*code = wire.Code(metadata.ErrUnknownTopic)
			}
		}
	}
	c.respond(resp)
}

func describeTransactions(c *check, req *kmsg.DescribeTransactionsRequest) {
	narrow(c, "TransactionalIDs>TransactionStates", req.TransactionalIDs, func(id *string) error { return c.tableACL(*id) })
	edit(c, func(resp *kmsg.DescribeTransactionsResponse, access *authorizer.Access) {
		for i := range resp.TransactionStates {
			state := &resp.TransactionStates[i]
			state.Topics = slices.DeleteFunc(state.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !access.Allows(describe, authorizer.Topic, t.Topic)
			})
		}
	})
}

func listTransactions(c *check, _ *kmsg.ListTransactionsRequest) {
	edit(c, func(resp *kmsg.ListTransactionsResponse, access *authorizer.Access) {
		resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return !access.Allows(describe, authorizer.TransactionalID, t.TransactionalID)
		})
	})
}
