package balance

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestUsageFindsPartitionsReportedInAnyOrder(t *testing.T) {
	usage := Usage{1: DiskOf(kmsg.DescribeLogDirsResponseDir{Topics: []kmsg.DescribeLogDirsResponseDirTopic{{
		Topic:      "a",
		Partitions: []kmsg.DescribeLogDirsResponseDirTopicPartition{{Partition: 3, Size: 40}, {Partition: 2, Size: 30}, {Partition: 0, Size: 10}},
	}}})}
	for index, want := range []int64{10, 0, 30, 40} {
		if got := usage.MaxReplicaBytes("a", int32(index), 1, 2); got != want {
			t.Errorf("partition %d has %d bytes, want %d", index, got, want)
		}
	}
}
