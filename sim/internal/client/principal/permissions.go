// Package principal puts the requests of all simulated clients under the authorizer. Each request runs under a
// principal with exactly the permissions that Kafka requires for it, so a broker that demands another fails it. A
// Prober sends copies of requests under principals that lack one permission, so a missing check shows too.
//
// Source: KafkaApis and ControllerApis of Kafka 4.
package principal

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/registry/registrywire"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// A permission is an operation on a type of resource.
type permission struct {
	resource  kmsg.ACLResourceType
	operation kmsg.ACLOperation
}

func (p permission) String() string { return p.resource.String() + "." + p.operation.String() }

const (
	topic   = kmsg.ACLResourceTypeTopic
	group   = kmsg.ACLResourceTypeGroup
	txnID   = kmsg.ACLResourceTypeTransactionalId
	cluster = kmsg.ACLResourceTypeCluster

	read            = kmsg.ACLOperationRead
	write           = kmsg.ACLOperationWrite
	create          = kmsg.ACLOperationCreate
	remove          = kmsg.ACLOperationDelete
	alter           = kmsg.ACLOperationAlter
	describe        = kmsg.ACLOperationDescribe
	alterConfigs    = kmsg.ACLOperationAlterConfigs
	describeConfigs = kmsg.ACLOperationDescribeConfigs
)

// A role is the permissions for one kind of request.
type role struct {
	// required lists the permissions without which the request is denied, if it names a resource of their type.
	required []permission
	// optional lists the permissions that only some requests or some fields of the response need.
	optional []permission
	// principal has the required and the optional permissions, and no others.
	principal wire.Principal
}

func requires(permissions ...permission) role {
	return role{required: permissions, principal: principalWith(permissions)}
}

// with adds optional permissions to a role.
func (r role) with(optional ...permission) role {
	r.optional = optional
	r.principal = principalWith(slices.Concat(r.required, optional))
	return r
}

// A requestKind is an API and, if its permissions depend on the request, the type of resource that decides them.
type requestKind struct {
	api     kmsg.Key
	subject kmsg.ACLResourceType
}

// roles has the role of each kind of request.
var roles = map[requestKind]role{
	{api: kmsg.Produce}:                 requires(permission{topic, write}),
	{kmsg.Produce, txnID}:               requires(permission{txnID, write}, permission{topic, write}),
	{api: kmsg.Fetch}:                   requires(permission{topic, read}),
	{api: kmsg.ListOffsets}:             requires(permission{topic, describe}),
	{api: kmsg.OffsetForLeaderEpoch}:    requires(permission{topic, describe}),
	{api: kmsg.Metadata}:                requires(permission{topic, describe}).with(permission{topic, create}),
	{api: kmsg.DescribeTopicPartitions}: requires(permission{topic, describe}),
	{api: kmsg.DescribeProducers}:       requires(permission{topic, read}),
	{api: kmsg.CreateTopics}:            requires(permission{topic, create}).with(permission{topic, describeConfigs}),
	{api: kmsg.CreatePartitions}:        requires(permission{topic, alter}),
	{api: kmsg.DeleteTopics}:            requires(permission{topic, remove}),
	{api: kmsg.DeleteRecords}:           requires(permission{topic, remove}),

	{kmsg.FindCoordinator, group}:      requires(permission{group, describe}),
	{api: kmsg.JoinGroup}:              requires(permission{group, read}),
	{api: kmsg.SyncGroup}:              requires(permission{group, read}),
	{api: kmsg.Heartbeat}:              requires(permission{group, read}),
	{api: kmsg.LeaveGroup}:             requires(permission{group, read}),
	{api: kmsg.ConsumerGroupHeartbeat}: requires(permission{group, read}, permission{topic, describe}),
	{api: kmsg.OffsetCommit}:           requires(permission{group, read}, permission{topic, read}),
	{api: kmsg.OffsetFetch}:            requires(permission{group, describe}, permission{topic, describe}),
	{api: kmsg.ConsumerGroupDescribe}:  requires(permission{group, describe}, permission{topic, describe}),
	{api: kmsg.DescribeGroups}:         requires(permission{group, describe}),
	{api: kmsg.ListGroups}:             requires(permission{group, describe}),
	{api: kmsg.DeleteGroups}:           requires(permission{group, remove}),
	{api: kmsg.OffsetDelete}:           requires(permission{group, remove}, permission{topic, read}),

	{api: kmsg.ShareGroupHeartbeat}:       requires(permission{group, read}, permission{topic, describe}),
	{api: kmsg.ShareGroupDescribe}:        requires(permission{group, describe}, permission{topic, describe}),
	{api: kmsg.ShareFetch}:                requires(permission{group, read}, permission{topic, read}),
	{api: kmsg.ShareAcknowledge}:          requires(permission{group, read}, permission{topic, read}),
	{api: kmsg.DescribeShareGroupOffsets}: requires(permission{group, describe}, permission{topic, describe}),
	{api: kmsg.AlterShareGroupOffsets}:    requires(permission{group, read}, permission{topic, read}),
	{api: kmsg.DeleteShareGroupOffsets}:   requires(permission{group, remove}, permission{topic, read}),

	{api: kmsg.InitProducerID}:       requires(permission{topic, write}),
	{kmsg.InitProducerID, txnID}:     requires(permission{txnID, write}),
	{kmsg.FindCoordinator, txnID}:    requires(permission{txnID, describe}),
	{api: kmsg.AddPartitionsToTxn}:   requires(permission{txnID, write}, permission{topic, write}),
	{api: kmsg.AddOffsetsToTxn}:      requires(permission{txnID, write}, permission{group, read}),
	{api: kmsg.TxnOffsetCommit}:      requires(permission{txnID, write}, permission{group, read}, permission{topic, read}),
	{api: kmsg.EndTxn}:               requires(permission{txnID, write}),
	{api: kmsg.ListTransactions}:     requires(permission{txnID, describe}),
	{api: kmsg.DescribeTransactions}: requires(permission{txnID, describe}, permission{topic, describe}),

	{kmsg.DescribeConfigs, topic}:           requires(permission{topic, describeConfigs}),
	{kmsg.DescribeConfigs, group}:           requires(permission{group, describeConfigs}),
	{kmsg.DescribeConfigs, cluster}:         requires(permission{cluster, describeConfigs}),
	{kmsg.AlterConfigs, topic}:              requires(permission{topic, alterConfigs}),
	{kmsg.AlterConfigs, cluster}:            requires(permission{cluster, alterConfigs}),
	{kmsg.IncrementalAlterConfigs, topic}:   requires(permission{topic, alterConfigs}),
	{kmsg.IncrementalAlterConfigs, group}:   requires(permission{group, alterConfigs}),
	{kmsg.IncrementalAlterConfigs, cluster}: requires(permission{cluster, alterConfigs}),

	{api: kmsg.AlterClientQuotas}:          requires(permission{cluster, alterConfigs}),
	{api: kmsg.AlterUserSCRAMCredentials}:  requires(permission{cluster, alter}),
	{api: kmsg.CreateACLs}:                 requires(permission{cluster, alter}),
	{api: kmsg.DeleteACLs}:                 requires(permission{cluster, alter}),
	{api: kmsg.ElectLeaders}:               requires(permission{cluster, alter}),
	{api: kmsg.AlterPartitionAssignments}:  requires(permission{cluster, alter}),
	{api: kmsg.AlterReplicaLogDirs}:        requires(permission{cluster, alter}),
	{api: kmsg.UpdateFeatures}:             requires(permission{cluster, alter}),
	{api: kmsg.UnregisterBroker}:           requires(permission{cluster, alter}),
	{api: kmsg.AddRaftVoter}:               requires(permission{cluster, alter}),
	{api: kmsg.RemoveRaftVoter}:            requires(permission{cluster, alter}),
	{api: kmsg.ListPartitionReassignments}: requires(permission{cluster, describe}),
	{api: kmsg.DescribeLogDirs}:            requires(permission{cluster, describe}),
	{api: kmsg.DescribeQuorum}:             requires(permission{cluster, describe}),

	// The schema registry's requests travel inside DescribeCluster. The first entry is for reads, the second for writes.
	{kmsg.DescribeCluster, topic}:   requires(permission{topic, read}),
	{kmsg.DescribeCluster, cluster}: requires(permission{cluster, alter}),
}

// kindOf classifies a request. It reports false for one that has no role, such as a request for the configs of
// several types of resource.
func kindOf(req kmsg.Request) (kind requestKind, ok bool) {
	kind.api = kmsg.Key(req.Key())
	var configTypes []kmsg.ConfigResourceType
	switch r := req.(type) {
	case *kmsg.ProduceRequest:
		if r.TransactionID != nil {
			kind.subject = txnID
		}
	case *kmsg.InitProducerIDRequest:
		if r.TransactionalID != nil {
			kind.subject = txnID
		}
	case *kmsg.FindCoordinatorRequest:
		kind.subject = map[int8]kmsg.ACLResourceType{0: group, kafka.TransactionCoordinator: txnID}[r.CoordinatorType]
	case *kmsg.DescribeClusterRequest:
		if op, isRegistry := registrywire.OpOf(r); op.IsWrite() {
			kind.subject = cluster
		} else if isRegistry {
			kind.subject = topic
		}
	case *kmsg.DescribeConfigsRequest:
		for _, resource := range r.Resources {
			configTypes = append(configTypes, resource.ResourceType)
		}
	case *kmsg.AlterConfigsRequest:
		for _, resource := range r.Resources {
			configTypes = append(configTypes, resource.ResourceType)
		}
	case *kmsg.IncrementalAlterConfigsRequest:
		for _, resource := range r.Resources {
			configTypes = append(configTypes, resource.ResourceType)
		}
	}
	for _, t := range configTypes {
		if t != configTypes[0] {
			return kind, false
		}
		kind.subject = configSubjects[t]
	}
	_, ok = roles[kind]
	return kind, ok
}

// configSubjects has the type of resource whose ACLs guard each type of config.
var configSubjects = map[kmsg.ConfigResourceType]kmsg.ACLResourceType{
	kmsg.ConfigResourceTypeTopic:       topic,
	kmsg.ConfigResourceTypeGroupConfig: group,
	kmsg.ConfigResourceTypeBroker:      cluster,
}
