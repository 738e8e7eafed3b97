package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/franz"
	"github.com/pawlbroker/pawl/cmd/pawl/internal/cli"
	"github.com/pawlbroker/pawl/sim/scenariofile"
)

func scenarioCommand(a *cli.App) *cobra.Command {
	var topics []string
	cmd := &cobra.Command{
		Use: "scenario", Short: "Write the cluster's layout as a scenario for pawlsim", Args: cli.Positional(),
		Long: `Print the racks, voters, replica placement and durability settings of a pawl or Kafka cluster as a scenario in which one zone
loses power. Edit its events and latency, and run it in the simulator. The cluster is only read.`,
		Example: `  pawl cluster scenario > cluster.yaml
  pawlsim run --scenario cluster.yaml`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var l layout
			err := a.WithClient(cmd.Context(), "", func(ctx context.Context, client *kgo.Client) (err error) {
				l, err = fetchLayout(ctx, client, topics)
				return err
			})
			if err != nil {
				return err
			}
			text := l.scenario()
			if len(text) > scenariofile.MaxLayoutBytes {
				return fmt.Errorf("the layout takes %d bytes, and a scenario at most %d; select some topics with --topic", len(text), scenariofile.MaxLayoutBytes)
			}
			if _, err := scenariofile.ParseLayout([]byte(text)); err != nil {
				return fmt.Errorf("the cluster cannot be simulated: %w", err)
			}
			for _, warning := range l.warnings {
				fmt.Fprintln(a.Err, "warning:", warning)
			}
			return a.Print(map[string]string{"scenario": text}, func(w io.Writer) { fmt.Fprint(w, text) })
		},
	}
	cmd.Flags().StringSliceVar(&topics, "topic", nil, "include only these topics and the internal ones; by default all")
	return cmd
}

// layout is what a scenario says about a live cluster.
type layout struct {
	zones                  map[string][]int32
	voters, controllerOnly []int32
	replicas               map[string][][]int32 // by topic and partition
	settings               map[string][]string  // by topic: "name: value", unless that is a scenario's default
	warnings               []string             // such as what the cluster does not report
}

func fetchLayout(ctx context.Context, client *kgo.Client, topics []string) (layout, error) {
	l := layout{zones: map[string][]int32{}, replicas: map[string][][]int32{}, settings: map[string][]string{}}
	c := franz.New(ctx, client)
	if err := l.fetchReplicas(c, topics); err != nil {
		return l, err
	}
	if err := l.fetchSettings(c); err != nil {
		return l, err
	}
	var state clusterState
	if err := state.fetchBrokers(ctx, client); err != nil {
		return l, err
	}
	q, err := fetchQuorum(ctx, client)
	if err != nil {
		return l, err
	}
	return l, l.placeNodes(state.brokers, q)
}

func (l *layout) fetchReplicas(c *kclient.Client, topics []string) error {
	req := kmsg.NewPtrMetadataRequest()
	if i := slices.IndexFunc(topics, metadata.IsInternal); i >= 0 {
		return cli.Usage("--topic %s: an internal topic is always included, and cannot be selected", topics[i])
	}
	var all []kmsg.MetadataResponseTopic
	if len(topics) == 0 {
		resp, err := kclient.Send[*kmsg.MetadataResponse](c, kclient.AnyNode, kmsg.NewPtrMetadataRequest())
		if err != nil {
			return err
		}
		all = slices.DeleteFunc(resp.Topics, func(t kmsg.MetadataResponseTopic) bool { return metadata.IsInternal(kclient.NewTopic(t).Name) })
	}
	// Only a request by name shows that ACLs hide a topic.
	topics = slices.Concat(topics, scenariofile.InternalTopics())
	for _, name := range slices.Compact(slices.Sorted(slices.Values(topics))) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := kclient.Send[*kmsg.MetadataResponse](c, kclient.AnyNode, req)
	if err != nil {
		return err
	}
	partitions := 0
	for _, entry := range slices.Concat(all, resp.Topics) {
		t := kclient.NewTopic(entry)
		isUneven := slices.ContainsFunc(entry.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool {
			return len(p.Replicas) != len(entry.Partitions[0].Replicas)
		})
		switch internal := metadata.IsInternal(t.Name); {
		case internal && entry.ErrorCode == kerr.UnknownTopicOrPartition.Code: // no client has needed it yet
			continue
		case internal && entry.ErrorCode == kerr.TopicAuthorizationFailed.Code:
			l.omit(t.Name, "ACLs hide it, and perhaps other topics; the export needs Describe and DescribeConfigs on all")
			continue
		case internal && t.Err != nil:
			l.omit(t.Name, t.Err.Error())
			continue
		case internal && isUneven:
			l.omit(t.Name, "its partitions differ in their number of replicas")
			continue
		case entry.IsInternal && !internal:
			l.omit(t.Name, "pawl has no such internal topic")
			continue
		case t.Err != nil:
			return fmt.Errorf("topic %s: %v", t.Name, t.Err)
		case isUneven:
			return fmt.Errorf("the partitions of %s differ in their number of replicas; wait for its reassignment, or select others with --topic", t.Name)
		case !internal:
			partitions += len(entry.Partitions)
		}
		slices.SortFunc(entry.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
		for _, p := range entry.Partitions {
			l.replicas[t.Name] = append(l.replicas[t.Name], p.Replicas)
		}
	}
	switch {
	case partitions == 0:
		return errors.New("the cluster has no topics to simulate")
	case partitions > scenariofile.MaxPartitions:
		l.warnings = append(l.warnings, fmt.Sprintf("the topics have %d partitions, and only pawlsim incidents takes more than %d; "+
			"for the other commands, select some with --topic", partitions, scenariofile.MaxPartitions))
	}
	return nil
}

// omit leaves out an internal topic that cannot be described, so that the other topics can still be examined.
func (l *layout) omit(topic, reason string) {
	delete(l.replicas, topic)
	l.warnings = append(l.warnings, fmt.Sprintf("%s is left out, and will not be examined: %s", topic, reason))
}

func (l *layout) fetchSettings(c *kclient.Client) error {
	defaults := map[string]string{scenariofile.UncleanElection: "false", scenariofile.Flush: "fsync", scenariofile.Commit: "isr"}
	req := kmsg.NewPtrDescribeConfigsRequest()
	for name := range l.replicas {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
	}
	resp, err := kclient.Send[*kmsg.DescribeConfigsResponse](c, kclient.AnyNode, req)
	if err != nil {
		return err
	}
	for _, r := range resp.Resources {
		internal := metadata.IsInternal(r.ResourceName)
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil && internal {
			l.omit(r.ResourceName, err.Error())
		} else if err != nil {
			return fmt.Errorf("the settings of topic %s: %v", r.ResourceName, err)
		}
		if partitions := l.replicas[r.ResourceName]; len(partitions) > 0 {
			defaults[scenariofile.MinISR] = fmt.Sprint(scenariofile.DefaultMinISR(len(partitions[0])))
		}
		for _, config := range r.Configs {
			if internal && !(scenariofile.Setting{Name: config.Name}).OfInternalTopics() {
				continue
			}
			if value, ok := defaults[config.Name]; ok && config.Value != nil && *config.Value != value {
				l.settings[r.ResourceName] = append(l.settings[r.ResourceName], config.Name+": "+*config.Value)
			}
		}
		slices.Sort(l.settings[r.ResourceName])
	}
	return nil
}

// placeNodes derives the zones and roles. q is nil if the cluster does not describe its quorum.
func (l *layout) placeNodes(brokers []broker, q *quorum) error {
	racks := map[int32]string{}
	for _, partitions := range l.replicas {
		for _, id := range slices.Concat(partitions...) {
			racks[id] = "" // a broker that is down may be listed nowhere else
		}
	}
	for _, b := range brokers {
		racks[b.id] = b.rack
	}
	for _, voter := range cmp.Or(q, &quorum{}).voters {
		if _, known := racks[voter.id]; !known {
			racks[voter.id] = ""
			l.controllerOnly = append(l.controllerOnly, voter.id)
		}
		l.voters = slices.Compact(append(l.voters, voter.id))
	}
	if len(racks) == 0 || len(racks) > scenariofile.MaxLayoutNodes {
		return fmt.Errorf("the cluster has %d nodes, and a scenario 1 to %d", len(racks), scenariofile.MaxLayoutNodes)
	}
	if len(racks) > scenariofile.MaxNodes {
		l.warnings = append(l.warnings, fmt.Sprintf("the cluster has %d nodes, and only pawlsim incidents takes more than %d", len(racks), scenariofile.MaxNodes))
	}
	var rackless []int32
	for _, id := range slices.Sorted(maps.Keys(racks)) {
		zone := cmp.Or(racks[id], fmt.Sprint("node-", id))
		if racks[id] == "" {
			rackless = append(rackless, id)
		}
		if q == nil && l.zones[zone] == nil && len(l.voters) < 3 {
			l.voters = append(l.voters, id)
		}
		l.zones[zone] = append(l.zones[zone], id)
	}
	if rackless != nil {
		l.warnings = append(l.warnings, "nodes "+yamlList(rackless)+" report no rack, so each has its own zone; move them to their real zones")
	}
	if q == nil {
		l.warnings = append(l.warnings, "the cluster does not describe its metadata quorum, so the voters are a guess")
	}
	return nil
}

// scenario formats the layout, with an outage of the first of the largest zones.
func (l *layout) scenario() string {
	var b strings.Builder
	for _, warning := range l.warnings {
		fmt.Fprintf(&b, "# warning: %s\n", warning)
	}
	b.WriteString("zones:\n")
	largest := ""
	for _, zone := range slices.Sorted(maps.Keys(l.zones)) {
		fmt.Fprintf(&b, "  %q: %s\n", zone, yamlList(l.zones[zone]))
		if len(l.zones[zone]) > len(l.zones[largest]) {
			largest = zone
		}
	}
	fmt.Fprintf(&b, "voters: %s\n", yamlList(l.voters))
	if l.controllerOnly != nil {
		fmt.Fprintf(&b, "controller-only: %s\n", yamlList(l.controllerOnly))
	}
	b.WriteString("latency:\n  - rtt: 2ms # not measured\ntopics:\n")
	var internal strings.Builder
	partitions := 0
	for _, name := range slices.Sorted(maps.Keys(l.replicas)) {
		section := &internal
		if !metadata.IsInternal(name) {
			section = &b
			partitions += len(l.replicas[name])
		}
		fmt.Fprintf(section, "  %q:\n    replicas: %s\n", name, yamlList(l.replicas[name]))
		for _, setting := range l.settings[name] {
			fmt.Fprintf(section, "    %s\n", setting)
		}
	}
	if internal.Len() > 0 {
		b.WriteString("internal-topics:\n" + internal.String())
	}
	const seconds = 20
	fmt.Fprintf(&b, "load: {duration: %ds, rate: %d}\n", seconds, max(1, min(5, scenariofile.MaxReportRecords/seconds/partitions)))
	fmt.Fprintf(&b, "events:\n  - {at: 2s, action: power-off, zone: %q, for: 12s}\n", largest)
	return b.String()
}

// yamlList formats numbers, or lists of numbers.
func yamlList[T any](list []T) string { return strings.ReplaceAll(fmt.Sprint(list), " ", ", ") }
