package console

import (
	"encoding/json"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/monitor/health"
)

func TestNodeSumsItsOnlineDirectories(t *testing.T) {
	topics := func(partitions ...kmsg.DescribeLogDirsResponseDirTopicPartition) []kmsg.DescribeLogDirsResponseDirTopic {
		return []kmsg.DescribeLogDirsResponseDirTopic{{Topic: "t", Partitions: partitions}}
	}
	type partition = kmsg.DescribeLogDirsResponseDirTopicPartition
	var n nodeSummary
	n.setStorage([]kmsg.DescribeLogDirsResponseDir{
		{Dir: "/a", TotalBytes: 100, UsableBytes: 0, Topics: topics(partition{Size: 90})},
		{Dir: "/b", TotalBytes: 200, UsableBytes: 150, Topics: topics(partition{Size: 30, IsFuture: true}, partition{Partition: 1, Size: 5})},
		{Dir: "/c", TotalBytes: -1, UsableBytes: -1, ErrorCode: kerr.KafkaStorageError.Code},
		{Dir: "/d", TotalBytes: -1, UsableBytes: -1, ErrorCode: kerr.KafkaStorageError.Code},
	}, []health.LogDir{{Path: "/b", Stalled: true}, {Path: "/c", Offline: true, Failure: "EIO", Replicas: 7}, {Path: "/d", Replicas: 1}})
	if *n.LogBytes != 95 || *n.DiskTotalBytes != 300 || *n.DiskUsableBytes != 150 {
		t.Errorf("%d bytes of logs, %d of %d usable", *n.LogBytes, *n.DiskUsableBytes, *n.DiskTotalBytes)
	}
	for i, want := range []string{
		`{"path":"/a","state":"full","replicas":1,"futureReplicas":0,"logBytes":90,"totalBytes":100,"usableBytes":0}`,
		`{"path":"/b","state":"stalled","replicas":1,"futureReplicas":1,"logBytes":5,"totalBytes":200,"usableBytes":150}`,
		`{"path":"/c","state":"offline","failure":"EIO","replicas":7,"futureReplicas":0,"logBytes":null,"totalBytes":null,"usableBytes":null}`,
		`{"path":"/d","state":"offline","replicas":null,"futureReplicas":0,"logBytes":null,"totalBytes":null,"usableBytes":null}`,
	} {
		if got, _ := json.Marshal(n.LogDirs[i]); string(got) != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
