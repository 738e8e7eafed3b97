package apiauth

// This file has the authorization rules of the transaction APIs and InitProducerId. The package comment
// describes the helpers that the rules use. The main one, authorizeAPI, checks on the named resource the
// permission that the API table lists for the request.

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/access/authorizer"
	"github.com/pawlbroker/pawl/broker/backup/backupwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// txnOffsetTopicIDVersion is the first version of TxnOffsetCommit that names topics by id.
const txnOffsetTopicIDVersion = 6

func init() {
	registerResourceRule(func(req *kmsg.EndTxnRequest) string { return req.TransactionalID })
	registerRule(func(c *requestCheck, req *kmsg.AddOffsetsToTxnRequest) {
		c.requireTransactionAndGroup(req.TransactionalID, req.Group)
	})
	registerRule(func(c *requestCheck, req *kmsg.TxnOffsetCommitRequest) {
		if c.requireTransactionAndGroup(req.TransactionalID, req.Group) {
			removeDenied(c, "Topics", req.Topics, func(t *kmsg.TxnOffsetCommitRequestTopic) error {
				if req.Version >= txnOffsetTopicIDVersion {
					return c.authorizeTopicID(read, t.TopicID)
				}
				return c.authorizeTopic(read, t.Topic)
			})
		}
	})
	registerRule(func(c *requestCheck, _ *kmsg.WriteTxnMarkersRequest) {
		// Either CLUSTER_ACTION or the API table's permission on the cluster is enough.
		if !c.access.AllowsCluster(clusterAction) {
			c.requireAllowed(c.authorizeAPI(authorizer.ClusterName))
		}
	})
	registerRule(initProducerID)
	registerRule(addPartitionsToTxn)
	registerRule(describeTransactions)
	registerRule(listTransactions)
}

func (c *requestCheck) requireTransactionAndGroup(transactionalID, group string) bool {
	return c.requireAllowed(c.authorizeAPI(transactionalID)) && c.requireAllowed(c.authorize(read, authorizer.Group, group))
}

// initProducerID needs WRITE on the transactional id. Without one, it needs WRITE on any topic or
// IDEMPOTENT_WRITE on the cluster.
func initProducerID(c *requestCheck, req *kmsg.InitProducerIDRequest) {
	if req.TransactionalID != nil {
		c.requireAllowed(c.authorize(write, authorizer.TransactionalID, *req.TransactionalID))
	} else if !c.access.CanWriteAnyTopic() {
		c.requireAllowed(c.authorizeAPI(authorizer.ClusterName))
	}
}

// addPartitionsToTxn rejects the whole request if any topic is denied; the permitted partitions then get
// OPERATION_NOT_ATTEMPTED. Versions from 4 on are for brokers, and need CLUSTER_ACTION.
func addPartitionsToTxn(c *requestCheck, req *kmsg.AddPartitionsToTxnRequest) {
	if req.Version >= 4 {
		if err := c.authorizeCluster(clusterAction); err != nil {
			c.respond(&kmsg.AddPartitionsToTxnResponse{Version: req.Version, ErrorCode: wire.Code(err)})
		}
		return
	}
	denied := func(t kmsg.AddPartitionsToTxnRequestTopic) bool {
		return metadata.IsInternal(t.Topic) || c.authorizeTopic(write, t.Topic) != nil
	}
	if !c.requireAllowed(c.authorizeAPI(req.TransactionalID)) {
		return
	}
	if !slices.ContainsFunc(req.Topics, denied) {
		return // the request goes to its handler
	}

	// Start with OPERATION_NOT_ATTEMPTED for every partition, and overwrite it for denied and unknown ones.
	resp := wire.ErrorResponse(req, metadata.ErrNotAttempted).(*kmsg.AddPartitionsToTxnResponse)
	resp.ErrorCode = wire.CodeNone
	for i, t := range req.Topics {
		topic, exists := c.image.Topic(t.Topic)
		isDenied := denied(t)
		for j, index := range t.Partitions {
			result := &resp.Topics[i].Partitions[j]
			if isDenied {
				result.ErrorCode = wire.Code(wire.ErrTopicAuthorization)
			} else if !exists || index < 0 || index >= topic.Partitions {
				result.ErrorCode = wire.Code(metadata.ErrUnknownTopic)
			}
		}
	}
	c.respond(resp)
}

// describeTransactions fails the denied transactional ids, and hides the topics that the client may not describe. The
// string passed to removeDenied names the list's field in the request and in the response.
func describeTransactions(c *requestCheck, req *kmsg.DescribeTransactionsRequest) {
	removeDenied(c, "TransactionalIDs>TransactionStates", req.TransactionalIDs, func(id *string) error { return c.authorizeAPI(*id) })
	editResponse(c, func(resp *kmsg.DescribeTransactionsResponse, access *authorizer.Access) {
		for i := range resp.TransactionStates {
			state := &resp.TransactionStates[i]
			state.Topics = slices.DeleteFunc(state.Topics, func(t kmsg.DescribeTransactionsResponseTransactionStateTopic) bool {
				return !access.Allows(describe, authorizer.Topic, t.Topic)
			})
		}
	})
}

// listTransactions filters the list. A backup's request to pause commits needs ALTER on the cluster.
func listTransactions(c *requestCheck, req *kmsg.ListTransactionsRequest) {
	if _, pauses := backupwire.PauseOf(&req.UnknownTags); pauses {
		c.requireAllowed(c.authorizeCluster(kmsg.ACLOperationAlter))
		return
	}
	editResponse(c, func(resp *kmsg.ListTransactionsResponse, access *authorizer.Access) {
		resp.TransactionStates = slices.DeleteFunc(resp.TransactionStates, func(t kmsg.ListTransactionsResponseTransactionState) bool {
			return !access.Allows(describe, authorizer.TransactionalID, t.TransactionalID)
		})
	})
}
