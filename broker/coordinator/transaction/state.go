package transaction

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/storage/record"
)

const (
	empty          = kmsg.TransactionStateEmpty
	ongoing        = kmsg.TransactionStateOngoing
	prepareCommit  = kmsg.TransactionStatePrepareCommit
	prepareAbort   = kmsg.TransactionStatePrepareAbort
	completeCommit = kmsg.TransactionStateCompleteCommit
	completeAbort  = kmsg.TransactionStateCompleteAbort
)

const (
	noEpoch record.ProducerEpoch = -1
	// protocolClassic stands for transaction versions 0 and 1, which have one protocol.
	protocolClassic = 0
)

// Producer is a producer id with an epoch.
type Producer struct {
	ID    record.ProducerID
	Epoch record.ProducerEpoch
}

var noProducer = Producer{record.NoProducer, noEpoch}

func producerOf(id int64, epoch int16) Producer {
	return Producer{record.ProducerID(id), record.ProducerEpoch(epoch)}
}

// Partition identifies a partition by topic name, as the transaction APIs and records do.
type Partition struct {
	Topic string
	Index int32
}

func comparePartitions(a, b Partition) int {
	return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Index, b.Index))
}

// sortedSet sorts partitions in place and removes duplicates.
func sortedSet(partitions []Partition) []Partition {
	slices.SortFunc(partitions, comparePartitions) //pawl:total-order equal elements are identical
	return slices.Compact(partitions)
}

// byTopic yields the topic and the indexes of each run of consecutive partitions of one topic.
func byTopic(partitions []Partition) iter.Seq2[string, []int32] {
	return func(yield func(string, []int32) bool) {
		var indexes []int32
		for i, p := range partitions {
			indexes = append(indexes, p.Index)
			if i+1 < len(partitions) && partitions[i+1].Topic == p.Topic {
				continue
			}
			if !yield(p.Topic, indexes) {
				return
			}
			indexes = nil
		}
	}
}

// state is the durable state of a transactional id: the value of its last record.
type state struct {
	status kmsg.TransactionState
	// version is the transaction version of the last transition.
	version       int16
	timeoutMillis int32
	// current is the producer that owns the id. In a Prepare state it is the producer id and epoch that the
	// markers carry.
	current Producer
	// previous is the producer before the last epoch bump. A client that still holds it may retry the
	// request that caused the bump, or recover from a timeout with InitProducerId (KIP-360). It is
	// noProducer once a new instance has taken over.
	previous Producer
	// nextID is set only in a Prepare state, if the epochs of current are exhausted. It becomes the
	// producer id when the transaction completes. Otherwise it is record.NoProducer.
	nextID               record.ProducerID
	partitions           []Partition      // a sorted set, never changed in place
	startedAt, updatedAt record.Timestamp // when the last transaction began, and when this record was written
	// topicIDs has the ids of the topics in partitions, by name. It is never changed in place.
	topicIDs map[string][]metadata.TopicID
	// lossEpoch is the shard's lossEpoch when InitProducerId last assigned a producer.
	lossEpoch record.LeaderEpoch
}

func (st state) isPrepared() bool { return st.status == prepareCommit || st.status == prepareAbort }

// isIdle reports whether no transaction is in progress.
func (st state) isIdle() bool { return st.status != ongoing && !st.isPrepared() }

func (st state) hasPartition(p Partition) bool {
	_, ok := slices.BinarySearchFunc(st.partitions, p, comparePartitions)
	return ok
}

// afterMarkers returns the state that follows once any outstanding markers are written: a Prepare state becomes
// its Complete state, and any other is unchanged. Nothing can prevent that transition, so requests are
// validated against the result.
func (st state) afterMarkers() state {
	switch st.status {
	case prepareCommit:
		st.status = completeCommit
	case prepareAbort:
		st.status = completeAbort
	default:
		return st
	}
	if st.nextID != record.NoProducer {
		st.current = Producer{ID: st.nextID}
	}
	st.nextID = record.NoProducer
	st.partitions, st.topicIDs = nil, nil
	return st
}

// checkOwner returns an error unless p is the current producer.
func (st state) checkOwner(p Producer) error {
	switch {
	case p.ID != st.current.ID:
		return wire.ErrProducerIDMapping
	case p.Epoch != st.current.Epoch:
		return wire.ErrProducerFenced
	}
	return nil
}
