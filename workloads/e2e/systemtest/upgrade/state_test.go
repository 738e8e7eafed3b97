package upgrade

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/workloads/e2e/systemtest/testcluster"
)

// state is what clients can see of a cluster, as sorted lines by subject.
type state map[string][]string

func (s state) add(subject, format string, args ...any) {
	s[subject] = append(s[subject], fmt.Sprintf(format, args...))
	slices.Sort(s[subject])
}

// diff describes a subject on which the states differ, or returns nil.
func (s state) diff(want state) error {
	for _, subjects := range []state{s, want} {
		for subject := range subjects {
			if !slices.Equal(s[subject], want[subject]) {
				return fmt.Errorf("%s:\n%s\nwant:\n%s", subject, strings.Join(s[subject], "\n"), strings.Join(want[subject], "\n"))
			}
		}
	}
	return nil
}

func (c *cluster) observe() (s state) {
	t := c.t
	t.Helper()
	admin := kadm.NewClient(c.Client())
	defer admin.Close()
	testcluster.Await(t, func() error {
		s = state{}
		if c.hasSecurity() {
			if err := s.addSecurity(t.Context(), admin); err != nil {
				return err
			}
		}
		return cmp.Or(s.addTopics(t.Context(), c.Cluster, admin), s.addGroups(t.Context(), admin))
	})
	return s
}

func (s state) addTopics(ctx context.Context, c *testcluster.Cluster, admin *kadm.Client) error {
	m, err := admin.Metadata(ctx)
	if err != nil {
		return err
	}
	s.add("cluster", "%s", m.Cluster)
	m.Topics.FilterInternal()
	for name, topic := range m.Topics {
		s.add("topics", "%s %s", name, topic.ID)
		for partition, log := range c.Read(name) {
			if name != "transactions" { // aborting the open transaction appends markers
				s.add("offsets of "+name, "%d: [%d, %d)", partition, log.Start, log.End)
			}
			for _, r := range log.Records {
				value := fmt.Sprintf("%d/%08x", len(r.Value), crc32.ChecksumIEEE(r.Value))
				if r.Value == nil {
					value = "null"
				}
				s.add("records of "+name, "%d@%03d time=%d epoch=%d producer=%d key=%s value=%s headers=%s", partition, r.Offset,
					r.Timestamp.UnixMilli(), r.LeaderEpoch, r.ProducerID, r.Key, value, r.Headers)
			}
		}
	}
	topics, topicsErr := admin.DescribeTopicConfigs(ctx, m.Topics.Names()...)
	brokers, brokersErr := admin.DescribeBrokerConfigs(ctx, 1)
	for _, resource := range append(topics, brokers...) {
		err = cmp.Or(err, resource.Err)
		for _, config := range resource.Configs {
			if config.Source != kmsg.ConfigSourceDefaultConfig && config.Source != kmsg.ConfigSourceStaticBrokerConfig && config.Key != metadata.HoldConfig {
				s.add("configs", "%s %s=%s", resource.Name, config.Key, config.MaybeValue())
			}
		}
	}
	return cmp.Or(topicsErr, brokersErr, err)
}

func (s state) addGroups(ctx context.Context, admin *kadm.Client) error {
	groups, listErr := admin.ListGroups(ctx)
	classic, classicErr := admin.DescribeGroups(ctx, "classic")
	consumer, consumerErr := admin.DescribeConsumerGroups(ctx, "consumer")
	if err := cmp.Or(listErr, classicErr, classic.Error(), consumerErr, consumer.Error()); err != nil {
		return err
	}
	for _, m := range classic["classic"].Members {
		s.add("members", "classic %s %v", m.MemberID, classic.AssignedPartitions().Sorted())
	}
	for _, m := range consumer["consumer"].Members {
		s.add("members", "consumer %s epoch=%d %v", m.MemberID, m.MemberEpoch, m.Assignment.Sorted())
	}
	for name, group := range groups {
		s.add("groups", "%s %s", name, group.State)
		offsets, err := admin.FetchOffsets(ctx, name)
		if err = cmp.Or(err, offsets.Error()); err != nil {
			return err
		}
		offsets.Each(func(o kadm.OffsetResponse) {
			s.add("committed offsets", "%s %s/%d@%d %s", name, o.Topic, o.Partition, o.At, o.Metadata)
		})
	}
	return nil
}
