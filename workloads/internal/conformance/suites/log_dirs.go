package suites

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/internal/conformance/differential"
)

// logDirTopics is part of the name of every topic of this suite.
const logDirTopics = "log-dir-"

func init() {
	// Of the disk sizes, compare only whether they are unknown, zero or positive.
	sign := d.Field{Convert: clusterSign}
	register(d.Suite{
		Name: "log-dirs", Weight: 1, Run: logDirRequests,
		Fields: map[string]d.Field{
			"DescribeLogDirs.Dirs.Dir":        {Symbol: "LogDir"},
			"DescribeLogDirs.Dirs.TotalBytes": sign, "DescribeLogDirs.Dirs.UsableBytes": sign,
			// Other topics, such as the internal ones, hold the records of other suites.
			"DescribeLogDirs.Dirs.Topics": {Convert: func(value any) any {
				return slices.DeleteFunc(append([]kmsg.DescribeLogDirsResponseDirTopic{}, value.([]kmsg.DescribeLogDirsResponseDirTopic)...),
					func(t kmsg.DescribeLogDirsResponseDirTopic) bool {
						return !strings.Contains(t.Topic, logDirTopics)
					})
			}},
		},
	})
}

// logDirRequests sends DescribeLogDirs and AlterReplicaLogDirs requests. The brokers' directories have
// different paths, so each gets its own form of a request.
func logDirRequests(s *d.Sequence) {
	a, b := s.CreateTopic(logDirTopics+"a", 2), s.CreateTopic(logDirTopics+"b", 1)
	// Wait until both brokers have created the log of the second topic.
	s.Await(&kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: b.Name, Partitions: []int32{0}}}},
		func(resp kmsg.Response) bool { return len(resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics) == 1 })
	// This is the path of Kafka's only log directory. The comparison pairs it with pawl's.
	dir := s.Send(&kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{}}).(*kmsg.DescribeLogDirsResponse).Dirs[0].Dir
	topic := func() string { return d.Mostly(s, d.Pick(s, a.Name, b.Name), "", s.Name(logDirTopics+"missing")) }
	partitions := func() []int32 { return d.Repeat(s, 0, 3, func() int32 { return d.Mostly(s, s.Int32N(2), -1, 2) }) }
	for range 50 {
		describe := d.New[kmsg.DescribeLogDirsRequest](s)
		if s.Chance(80) {
			describe.Topics = d.Repeat(s, 0, 3, func() kmsg.DescribeLogDirsRequestTopic {
				return kmsg.DescribeLogDirsRequestTopic{Topic: topic(), Partitions: partitions()}
			})
		}
		s.Send(describe)

		kafka := d.New[kmsg.AlterReplicaLogDirsRequest](s)
		pawl := *kafka
		for range s.IntN(3) {
			entry := kmsg.AlterReplicaLogDirsRequestDir{Dir: d.Pick(s, dir, dir, dir, dir+"/", "", "any")}
			entry.Topics = d.Repeat(s, 0, 2, func() kmsg.AlterReplicaLogDirsRequestDirTopic {
				return kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: topic(), Partitions: partitions()}
			})
			kafka.Dirs = append(kafka.Dirs, entry)
			entry.Dir = d.ForPawl(s, "LogDir", entry.Dir)
			pawl.Dirs = append(pawl.Dirs, entry)
		}
		s.SendEach(kafka, &pawl)
	}
}
