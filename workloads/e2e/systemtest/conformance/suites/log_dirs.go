package suites

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	d "github.com/pawlbroker/pawl/workloads/e2e/systemtest/conformance/differential"
)

// logDirTopicPrefix is part of the name of every topic of this suite.
const logDirTopicPrefix = "log-dir-"

func init() {
	// Of the disk sizes, compare only whether they are unknown, zero or positive.
	sign := d.Field{Convert: signOf}
	register(d.Suite{
		Name: "log-dirs", Weight: 1, Run: sendLogDirRequests,
		Fields: map[string]d.Field{
			// A symbol is a value that each broker chooses for itself. Kafka's path and pawl's are paired when they
			// first appear, and d.ForPawl then translates the first to the second.
			"DescribeLogDirs.Dirs.Dir":        {Symbol: "LogDir"},
			"DescribeLogDirs.Dirs.TotalBytes": sign, "DescribeLogDirs.Dirs.UsableBytes": sign,
			// Other topics, such as the internal ones, hold the records of other suites.
			"DescribeLogDirs.Dirs.Topics": {Convert: func(value any) any {
				topics := []kmsg.DescribeLogDirsResponseDirTopic{}
				for _, t := range value.([]kmsg.DescribeLogDirsResponseDirTopic) {
					if strings.Contains(t.Topic, logDirTopicPrefix) {
						topics = append(topics, t)
					}
				}
				return topics
			}},
		},
	})
}

// sendLogDirRequests sends DescribeLogDirs and AlterReplicaLogDirs requests. The brokers' directories have
// different paths, so each gets its own form of a request.
func sendLogDirRequests(s *d.Sequence) {
	a := s.CreateTopic(logDirTopicPrefix+"a", 2)
	b := s.CreateTopic(logDirTopicPrefix+"b", 1)
	// Wait until both brokers have created the log of the second topic.
	s.Await(&kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{{Topic: b.Name, Partitions: []int32{0}}}},
		func(resp kmsg.Response) bool { return len(resp.(*kmsg.DescribeLogDirsResponse).Dirs[0].Topics) == 1 })
	// This is the path of Kafka's only log directory. The comparison pairs it with pawl's.
	noTopics := &kmsg.DescribeLogDirsRequest{Version: 4, Topics: []kmsg.DescribeLogDirsRequestTopic{}}
	dir := s.Send(noTopics).(*kmsg.DescribeLogDirsResponse).Dirs[0].Dir
	topic := func() string { return d.Mostly(s, d.Pick(s, a.Name, b.Name), "", s.Name(logDirTopicPrefix+"missing")) }
	partitions := func() []int32 { return d.RandomSlice(s, 0, 3, func() int32 { return d.Mostly(s, s.Int32N(2), -1, 2) }) }
	for range 50 {
		describe := d.New[kmsg.DescribeLogDirsRequest](s)
		if s.Chance(80) {
			describe.Topics = d.RandomSlice(s, 0, 3, func() kmsg.DescribeLogDirsRequestTopic {
				return kmsg.DescribeLogDirsRequestTopic{Topic: topic(), Partitions: partitions()}
			})
		}
		s.Send(describe)

		kafka := d.New[kmsg.AlterReplicaLogDirsRequest](s)
		pawl := *kafka
		for range s.IntN(3) {
			entry := kmsg.AlterReplicaLogDirsRequestDir{Dir: d.Pick(s, dir, dir, dir, dir+"/", "", "any")}
			entry.Topics = d.RandomSlice(s, 0, 2, func() kmsg.AlterReplicaLogDirsRequestDirTopic {
				return kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: topic(), Partitions: partitions()}
			})
			kafka.Dirs = append(kafka.Dirs, entry)
			entry.Dir = d.ForPawl(s, "LogDir", entry.Dir)
			pawl.Dirs = append(pawl.Dirs, entry)
		}
		s.SendEach(kafka, &pawl)
	}
}
