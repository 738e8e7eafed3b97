package script

import (
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/sim/internal/client/kafka"
)

// cordonDirectory cordons one of a node's two directories, which must get no replica until it is uncordoned.
func cordonDirectory(e *env) {
	e.config.Disks.More = 1
	e.boot(2, 1)
	n, index := e.anyNode(), e.rng.IntN(2)
	describe := func(i int) kmsg.DescribeLogDirsResponseDir {
		return e.request(n, &kmsg.DescribeLogDirsRequest{}).(*kmsg.DescribeLogDirsResponse).Dirs[i]
	}
	cordon := func(paths string, want ...error) {
		configs := map[string]string{metadata.CordonConfig: paths}
		req := kafka.AlterConfigsRequest(kmsg.ConfigResourceTypeBroker, string(brokerResource(n)), configs)
		e.request(n, req, want...)
		e.settle()
	}
	path := describe(index).Dir
	cordon(path+"-unknown", kerr.InvalidRequest)
	cordon(path + "," + describe(1-index).Dir)
	e.request(n, &kmsg.CreateTopicsRequest{TimeoutMillis: 1000, Topics: []kmsg.CreateTopicsRequestTopic{
		{Topic: topic, NumPartitions: 1, ReplicationFactor: 2},
	}}, kerr.InvalidReplicationFactor)
	cordon(path)
	if n != 1 && e.oneIn(2) {
		e.restart(n)
	}
	e.require(describe(index).IsCordoned, "the directory is not described as cordoned")
	e.require(!describe(1-index).IsCordoned, "the other directory is described as cordoned")

	e.create(topic, 4, n)
	e.RunFor(commitTime)
	e.produce(acksAll, message{})
	e.requireEqual("the topics in the cordoned directory", len(describe(index).Topics), 0)
	move := kmsg.AlterReplicaLogDirsRequest{Dirs: []kmsg.AlterReplicaLogDirsRequestDir{{
		Dir: path, Topics: []kmsg.AlterReplicaLogDirsRequestDirTopic{{Topic: topic, Partitions: []int32{0}}},
	}}}
	e.request(n, new(move), kerr.InvalidReplicaAssignment)
	cordon("")
	e.request(n, &move)
	e.await("the replica moves", func() bool { return int(e.replica(n).Dir) == index })
}
