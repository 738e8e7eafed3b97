package authorizer

import "github.com/twmb/franz-go/pkg/kmsg"

// twoPhaseCommit is the last of Kafka's operations (KIP-939). kmsg has no name for it.
const twoPhaseCommit kmsg.ACLOperation = 15

// operationSet is a set with one bit for each kmsg.ACLOperation.
type operationSet uint16

const (
	allOperations = ^operationSet(0)

	read            operationSet = 1 << kmsg.ACLOperationRead
	write           operationSet = 1 << kmsg.ACLOperationWrite
	create          operationSet = 1 << kmsg.ACLOperationCreate
	remove          operationSet = 1 << kmsg.ACLOperationDelete
	alter           operationSet = 1 << kmsg.ACLOperationAlter
	describe        operationSet = 1 << kmsg.ACLOperationDescribe
	clusterAction   operationSet = 1 << kmsg.ACLOperationClusterAction
	describeConfigs operationSet = 1 << kmsg.ACLOperationDescribeConfigs
	alterConfigs    operationSet = 1 << kmsg.ACLOperationAlterConfigs
	idempotentWrite operationSet = 1 << kmsg.ACLOperationIdempotentWrite
)

func setOf(op kmsg.ACLOperation) operationSet {
	if op == kmsg.ACLOperationAll {
		return allOperations
	}
	return 1 << uint8(op)
}

func (s operationSet) has(op kmsg.ACLOperation) bool { return s&setOf(op) == setOf(op) }

// withImplied adds what allowed operations imply. A DENY implies nothing.
func (s operationSet) withImplied() operationSet {
	if s&(read|write|remove|alter) != 0 {
		s |= describe
	}
	if s&alterConfigs != 0 {
		s |= describeConfigs
	}
	return s
}

// supportedOperations returns the operations that apply to a resource type.
func supportedOperations(resource kmsg.ACLResourceType) operationSet {
	switch resource {
	case Topic:
		return read | write | create | remove | alter | describe | describeConfigs | alterConfigs
	case Group:
		return read | remove | describe | describeConfigs | alterConfigs
	case Cluster:
		return create | alter | describe | clusterAction | describeConfigs | alterConfigs | idempotentWrite
	case TransactionalID:
		return write | describe | setOf(twoPhaseCommit)
	}
	return 0
}
