package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/wire"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/plural"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/terminal"
)

// deadState is the state of a group that does not exist.
const deadState = "Dead"

// describedGroup is what group describe prints.
type describedGroup struct {
	Group       string            `json:"group"`
	Type        string            `json:"type"`
	State       string            `json:"state"`
	Reason      string            `json:"reason,omitempty"` // why a streams group is NotReady
	Protocol    string            `json:"protocol"`         // the classic protocol or the server-side assignor
	Coordinator int32             `json:"coordinator"`
	Lag         int64             `json:"lag"`
	Expires     *time.Time        `json:"expires,omitempty"` // when the first offset expires, unless a member joins or commits
	Members     []describedMember `json:"members"`
	Partitions  []describedCommit `json:"partitions"`
	// Rebalances are the most recent ones that the coordinator knows, oldest first.
	Rebalances []wire.Rebalance `json:"rebalances"`
}

type describedMember struct {
	Member         string `json:"member"`
	Instance       string `json:"instance,omitempty"`
	Client         string `json:"client"`
	Host           string `json:"host"`
	PartitionCount int    `json:"partitions"`
	// Only the members of a streams group have tasks.
	ActiveTasks  []string `json:"active_tasks,omitempty"`
	StandbyTasks []string `json:"standby_tasks,omitempty"`
}

type describedCommit struct {
	Topic     string   `json:"topic"`
	Partition int32    `json:"partition"`
	Committed int64    `json:"committed"` // the start offset of a share group; -1 if there is none
	End       int64    `json:"end"`       // -1 if unknown
	Lag       int64    `json:"lag"`       // -1 if unknown
	Member    string   `json:"member,omitempty"`
	Members   []string `json:"members,omitempty"` // in a share group, instead of Member
}

func (a *App) groupDescribe() *cobra.Command {
	return &cobra.Command{
		Use: "describe GROUP", Short: "Show a group's members, offsets, lag and recent rebalances",
		Args: Positional("GROUP"), Example: "  pawl group describe billing --json",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) error {
				return retryFailover(ctx, func() error {
					d, err := describeGroup(ctx, client, a.Admin(client), args[0])
					if err != nil {
						return err
					}
					return a.Print(d, d.write)
				})
			})
		},
	}
}

func (d *describedGroup) write(w io.Writer) {
	fmt.Fprintf(w, "group %s, %s, %s, %s, coordinator %d, lag %d\n", terminal.Quote(d.Group), d.Type, d.State, plural.Count(len(d.Members), "member"), d.Coordinator, d.Lag)
	if d.Reason != "" {
		fmt.Fprintf(w, "not ready: %s\n", d.Reason)
	}
	if d.Expires != nil {
		fmt.Fprintf(w, "committed offsets start to expire at %s unless a member joins or commits\n", d.Expires.Format(time.RFC3339))
	}
	if d.Type == shareGroupType {
		d.writeSharePartitions(w)
	} else {
		d.writeCommits(w)
	}
	if len(d.Members) > 0 {
		Row(w)
		Row(w, "MEMBER", "INSTANCE", "CLIENT", "HOST", "PARTITIONS")
	}
	for _, m := range d.Members {
		Row(w, m.Member, m.Instance, m.Client, m.Host, m.PartitionCount)
	}
	if d.Type == streamsGroupType && len(d.Members) > 0 {
		Row(w)
		d.writeTasks(w)
	}
	if len(d.Rebalances) > 0 {
		Row(w)
		Row(w, "REBALANCED", "FROM GENERATION", "REASON", "MEMBER", "CLIENT", "CLIENT REASON")
	}
	for _, r := range d.Rebalances {
		// Reason is the coordinator's, and Said is the reason that the client gave (KIP-800).
		Row(w, time.UnixMilli(r.At).UTC().Format(time.RFC3339), r.Generation, r.Reason, r.Member, r.Client, r.Said)
	}
}

func (d *describedGroup) writeCommits(w io.Writer) {
	Row(w, "TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER")
	for _, c := range d.Partitions {
		Row(w, c.Topic, c.Partition, c.Committed, c.End, c.Lag, c.Member)
	}
}

// partitionOwners maps a topic and partition to the members that it is assigned to. Only a share group assigns
// a partition to several.
type partitionOwners map[string]map[int32][]string

func (o partitionOwners) add(topic, member string, partitions []int32) {
	if o[topic] == nil {
		o[topic] = map[int32][]string{}
	}
	for _, p := range partitions {
		o[topic][p] = append(o[topic][p], member)
	}
}

// describeMembers describes a group of any type. Each type has its own API, to which a group of another type
// does not exist. A group that none of them knows is a classic one in deadState.
func describeMembers(ctx context.Context, client *kgo.Client, group string) (*describedGroup, partitionOwners, error) {
	d := &describedGroup{Group: group, Members: []describedMember{}, Partitions: []describedCommit{}, Rebalances: []wire.Rebalance{}}
	owners, err := d.describeConsumerGroup(ctx, client)
	notFound := func(err error) bool { return errors.Is(err, kerr.GroupIDNotFound) || IsUnsupported(err) }
	if notFound(err) {
		owners, err = d.describeClassicGroup(ctx, client)
	}
	if err == nil && d.State == deadState {
		owners, err = d.describeShareGroup(ctx, client)
		if notFound(err) {
			owners, err = d.describeStreamsGroup(ctx, client)
		}
		if notFound(err) {
			err = nil
		}
	}
	if err != nil {
		return nil, nil, fmt.Errorf("group %s: %w", group, err)
	}
	return d, owners, nil
}

// describeGroup returns a group's members, committed offsets and lag.
func describeGroup(ctx context.Context, client *kgo.Client, admin *kadm.Client, group string) (*describedGroup, error) {
	d, owners, err := describeMembers(ctx, client, group)
	if err != nil {
		return nil, err
	}
	if d.Type == shareGroupType {
		return d, d.addShareOffsets(ctx, admin, owners)
	}
	commits, err := admin.FetchOffsets(ctx, group)
	if err = errors.Join(err, commits.Error()); err != nil {
		return nil, fmt.Errorf("group %s: %w", group, err)
	}
	if d.State == deadState && len(commits) == 0 {
		return nil, errUnknownGroup(group)
	}
	// Also list the partitions that are assigned to a member but have no committed offset.
	for topic, partitions := range owners {
		for p := range partitions {
			if _, ok := commits.Lookup(topic, p); !ok {
				commits.Add(kadm.OffsetResponse{Offset: kadm.Offset{Topic: topic, Partition: p, At: -1}})
			}
		}
	}
	expiryErr := d.addExpiry(ctx, client)
	lagErr := d.addLag(ctx, admin, commits, owners)
	return d, errors.Join(expiryErr, lagErr)
}

// addExpiry adds the expiry time of the committed offsets, if the broker reports it. pawl does so in a
// tagged field of the response to an OffsetFetch for all of a group's offsets.
func (d *describedGroup) addExpiry(ctx context.Context, client *kgo.Client) error {
	req := kmsg.NewPtrOffsetFetchRequest()
	group := kmsg.NewOffsetFetchRequestGroup()
	group.Group = d.Group
	req.Groups = append(req.Groups, group)
	resp, err := req.RequestWith(ctx, client)
	if err != nil || len(resp.Groups) == 0 {
		return err
	}
	if millis, ok := wire.GetTag(&resp.Groups[0].UnknownTags, wire.TagExpiry); ok {
		expires := time.UnixMilli(millis).UTC()
		d.Expires = &expires
	}
	return nil
}

// addLag adds the committed offsets and their lag. Without a committed offset, the lag is
// the whole log.
func (d *describedGroup) addLag(ctx context.Context, admin *kadm.Client, commits kadm.OffsetResponses, owners partitionOwners) error {
	if len(commits) == 0 {
		return nil
	}
	topics := commits.Offsets().TopicsSet().Topics()
	starts, err := admin.ListStartOffsets(ctx, topics...)
	if err != nil {
		return err
	}
	ends, err := admin.ListEndOffsets(ctx, topics...)
	if err != nil {
		return err
	}
	// The caller retries after a failover. Any other error for a partition only leaves its lag unknown.
	if err := errors.Join(starts.Error(), ends.Error()); isFailover(err) {
		return err
	}
	for _, o := range commits.Sorted() {
		c := describedCommit{Topic: o.Topic, Partition: o.Partition, Committed: o.At, End: -1, Lag: -1}
		if members := owners[o.Topic][o.Partition]; len(members) > 0 {
			c.Member = members[0]
		}
		start, _ := starts.Lookup(o.Topic, o.Partition)
		if end, ok := ends.Lookup(o.Topic, o.Partition); ok && end.Err == nil {
			next := max(o.At, start.Offset) // the next offset that the group will read
			c.End = end.Offset
			c.Lag = max(0, end.Offset-next)
			d.Lag += c.Lag
		}
		d.Partitions = append(d.Partitions, c)
	}
	return nil
}

// describeConsumerGroup fills in d from ConsumerGroupDescribe (KIP-848).
func (d *describedGroup) describeConsumerGroup(ctx context.Context, client *kgo.Client) (partitionOwners, error) {
	req := kmsg.NewPtrConsumerGroupDescribeRequest()
	req.Groups = []string{d.Group}
	shard := client.RequestSharded(ctx, req)[0]
	if shard.Err != nil {
		return nil, shard.Err
	}
	g := &shard.Resp.(*kmsg.ConsumerGroupDescribeResponse).Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil {
		return nil, err
	}
	d.Type, d.State, d.Protocol, d.Coordinator = "consumer", g.State, g.AssignorName, shard.Meta.NodeID
	owners := partitionOwners{}
	for _, m := range g.Members {
		assigned := 0
		for _, t := range m.Assignment.TopicPartitions {
			assigned += len(t.Partitions)
			owners.add(t.Topic, m.MemberID, t.Partitions)
		}
		d.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned)
	}
	return owners, d.addRebalances(&g.UnknownTags)
}

// describeClassicGroup fills in d from DescribeGroups.
func (d *describedGroup) describeClassicGroup(ctx context.Context, client *kgo.Client) (partitionOwners, error) {
	req := kmsg.NewPtrDescribeGroupsRequest()
	req.Groups = []string{d.Group}
	shard := client.RequestSharded(ctx, req)[0]
	if shard.Err != nil {
		return nil, shard.Err
	}
	g := &shard.Resp.(*kmsg.DescribeGroupsResponse).Groups[0]
	if err := kerr.ErrorForCode(g.ErrorCode); err != nil && !errors.Is(err, kerr.GroupIDNotFound) {
		return nil, err
	}
	d.Type, d.State, d.Protocol, d.Coordinator = "classic", g.State, g.Protocol, shard.Meta.NodeID
	owners := partitionOwners{}
	for _, m := range g.Members {
		assigned := 0
		var assignment kmsg.ConsumerMemberAssignment
		hasAssignment := g.ProtocolType == "consumer" && len(m.MemberAssignment) > 0
		if hasAssignment && assignment.ReadFrom(m.MemberAssignment) == nil {
			for _, t := range assignment.Topics {
				assigned += len(t.Partitions)
				owners.add(t.Topic, m.MemberID, t.Partitions)
			}
		}
		d.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost, assigned)
	}
	return owners, d.addRebalances(&g.UnknownTags)
}

func (d *describedGroup) addMember(id string, instance *string, client, host string, partitionCount int) {
	m := describedMember{Member: id, Client: client, Host: host, PartitionCount: partitionCount}
	if instance != nil {
		m.Instance = *instance
	}
	d.Members = append(d.Members, m)
}

// addRebalances adds the recent rebalances, which pawl reports in a tagged field of a described group.
func (d *describedGroup) addRebalances(tags *kmsg.Tags) error {
	list, err := wire.RebalancesOf(tags)
	d.Rebalances = append(d.Rebalances, list...)
	return err
}
