package authorizer

import "github.com/twmb/franz-go/pkg/kmsg"

// twoPhaseCommit is the last of Kafka's operations (KIP-939). kmsg has no name for it.
const twoPhaseCommit kmsg.ACLOperation = 15

// operations is a set with one bit for each kmsg.ACLOperation.
type operations uint16

const (
	allOperations = ^operations(0)

	read            operations = 1 << kmsg.ACLOperationRead
	write           operations = 1 << kmsg.ACLOperationWrite
	create          operations = 1 << kmsg.ACLOperationCreate
	remove          operations = 1 << kmsg.ACLOperationDelete
	alter           operations = 1 << kmsg.ACLOperationAlter
	describe        operations = 1 << kmsg.ACLOperationDescribe
	clusterAction   operations = 1 << kmsg.ACLOperationClusterAction
	describeConfigs operations = 1 << kmsg.ACLOperationDescribeConfigs
	alterConfigs    operations = 1 << kmsg.ACLOperationAlterConfigs
	idempotentWrite operations = 1 << kmsg.ACLOperationIdempotentWrite
)

func setOf(op kmsg.ACLOperation) operations {
	if op == kmsg.ACLOperationAll {
		return allOperations
	}
	return 1 << uint8(op)
}

func (s operations) has(op kmsg.ACLOperation) bool { return s&setOf(op) == setOf(op) }

// withImplied adds what allowed operations imply. A DENY implies nothing.
func (s operations) withImplied() operations {
	if s&(read|write|remove|alter) != 0 {
		s |= describe
	}
	if s&alterConfigs != 0 {
		s |= describeConfigs
	}
	return s
}

// supported returns the operations that apply to a resource type.
func supported(resource kmsg.ACLResourceType) operations {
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
