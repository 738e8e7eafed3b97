package operator

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/monitor/health"
	"github.com/pawlbroker/pawl/broker/monitor/telemetry"
	"github.com/pawlbroker/pawl/broker/wire"
)

// observation is what clients see of a cluster.
type observation struct {
	// complete means that the controller has responded, so topics and trash are current. Otherwise only health is set.
	complete bool
	topics   map[string]*topic // including the internal ones
	trash    []wire.TrashedTopic
	trashOn  []bool                      // by the settings of each node
	access   map[string]map[string]int32 // the operations of each user that can log in, by topic
	health   report

	defaultRetentions []string // the log.retention.ms of each node
}

type report struct {
	Healthy                   bool
	Problems, Notices, Advice []health.Problem
}

// mentions reports whether a problem or a notice has the word.
func (r report) mentions(word string) bool {
	return slices.ContainsFunc(slices.Concat(r.Problems, r.Notices), func(p health.Problem) bool {
		return hasWord(strings.Join(append([]string{p.Topic, p.Text, p.Cause}, p.Evidence...), " "), word)
	})
}

// reports tells whether a notice of a kind names the topic.
func (r report) reports(kind health.Kind, topic string) bool {
	return slices.ContainsFunc(r.Notices, func(p health.Problem) bool {
		return p.Kind == kind && report{Notices: []health.Problem{p}}.mentions(topic)
	})
}

// affects reports whether a notice says that the requests of a topic's clients fail.
func (r report) affects(topic string) bool {
	return slices.ContainsFunc(r.Notices, func(p health.Problem) bool {
		return p.AffectsClients && (p.Topic == topic || hasWord(p.Text, topic) || strings.HasSuffix(p.Text, " more)"))
	})
}

type topic struct {
	name       string
	id         topicID
	settings   []settings // as each node describes them
	partitions []*partition

	inheritsRetention bool // it has no retention.ms of its own
}

type settings map[string]string

func (s settings) number(name string) int64 {
	n, _ := strconv.ParseInt(s[name], 10, 64)
	return n
}

var observedSettings = strings.Fields(`retention.ms retention.bytes cleanup.policy local.retention.ms remote.storage.enable min.insync.replicas pawl.commit`)

func (t *topic) internal() bool { return metadata.IsInternal(t.name) }

// setting returns a value as the first node describes it.
func (t *topic) setting(name string) string {
	if len(t.settings) == 0 {
		return ""
	}
	return t.settings[0][name]
}

// dropsLocalRecords reports whether a topic's policy lets records leave the disks within a sequence.
func (t *topic) dropsLocalRecords() bool { return t.setting("local.retention.ms") == "1000" }

func (t *topic) tiered() bool { return t.setting("remote.storage.enable") == "true" }

type partition struct {
	kclient.Route
	replicas, isr []int32
	records       map[entry]bool // the committed ones that were read
	damaged       map[int64]bool
	// The damaged offsets and those in [unreadFrom, unreadTo) could not be read, for the reason readErr. An open transaction hides those in
	// [stable, end). Every other record is in records, or does not exist.
	unreadFrom, unreadTo, stable, end int64
	start, localStart                 int64
	readErr, writeErr                 error
}

func (p *partition) String() string { return fmt.Sprintf("%s/%d", p.Topic, p.Partition) }

func (p *partition) unread(offset int64) bool {
	return p.damaged[offset] || offset >= p.unreadFrom && offset < p.unreadTo
}

func (p *partition) hidden(offset int64) bool { return offset >= p.stable && offset < p.end }

// lacks reports whether the partition certainly does not have the record.
func (p *partition) lacks(e entry) bool {
	return !p.records[e] && !p.unread(e.offset) && !p.hidden(e.offset)
}

// userTopics returns the topics that are not internal, by name.
func (o *observation) userTopics() (topics []*topic) {
	for _, name := range slices.Sorted(maps.Keys(o.topics)) {
		if t := o.topics[name]; !t.internal() {
			topics = append(topics, t)
		}
	}
	return topics
}

func (o *observation) topicByID(id topicID) *topic {
	for _, t := range o.topics {
		if t.id == id {
			return t
		}
	}
	return nil
}

// observe reads every record of a site. With writer, it also writes one to each partition.
func (w *world) observe(s *site, writer *producers) *observation {
	o := &observation{topics: map[string]*topic{}}
	if s.observeMetadata(o) == nil {
		o.complete = true
		var readers sync.WaitGroup
		for _, t := range o.userTopics() {
			for _, p := range t.partitions {
				readers.Go(func() {
					p.read(s.client(), t.tiered())
					if writer != nil {
						p.writeErr = writer.write(p.Route, time.Now(), 0)
					}
				})
			}
		}
		readers.Wait()
		if w.secured {
			s.observeAccess(o)
		}
		// A topic that was deleted or created meanwhile may look as if it lacked records.
		after := &observation{topics: map[string]*topic{}}
		o.complete = s.observeTopics(after) == nil && maps.EqualFunc(o.topics, after.topics, func(a, b *topic) bool { return a.id == b.id })
	}
	// An error leaves the report empty, and not healthy.
	_ = json.Unmarshal([]byte(w.query(s, "cluster health --json --timeout 3s").stdout.String()), &o.health)
	return o
}

func (s *site) observeTopics(o *observation) error {
	resp, err := kclient.Send[*kmsg.MetadataResponse](s.client(), kclient.AnyNode, kmsg.NewPtrMetadataRequest())
	if err != nil {
		return err
	}
	for _, mt := range resp.Topics {
		t := &topic{name: *mt.Topic, id: mt.TopicID, partitions: make([]*partition, len(mt.Partitions))}
		for _, p := range mt.Partitions {
			t.partitions[p.Partition] = &partition{Route: kclient.NewTopic(mt).Route(p.Partition), replicas: p.Replicas, isr: p.ISR}
		}
		o.topics[t.name] = t
	}
	return nil
}

func (s *site) observeMetadata(o *observation) error {
	c := s.client()
	if err := s.observeTopics(o); err != nil {
		return err
	}
	trash, err := kclient.Send[*kmsg.AlterPartitionAssignmentsResponse](c, kclient.AnyNode, wire.TrashRequest{Action: wire.TrashList}.Request())
	if err != nil {
		return err
	}
	listing, ok := wire.TrashListingOf(trash)
	if !ok {
		return errors.New("no controller")
	}
	o.trash = listing.Topics
	for _, id := range s.serving() {
		req := &kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeBroker, ResourceName: fmt.Sprint(id), ConfigNames: []string{trashSetting, defaultRetention}}}}
		for _, t := range o.userTopics() {
			req.Resources = append(req.Resources,
				kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: t.name, ConfigNames: observedSettings})
		}
		resp, err := kclient.Send[*kmsg.DescribeConfigsResponse](c, id, req)
		if err != nil {
			return err
		}
		for _, r := range resp.Resources {
			values := settings{}
			for _, config := range r.Configs {
				if config.Value != nil {
					values[config.Name] = *config.Value
				}
				if config.Name == "retention.ms" {
					o.topics[r.ResourceName].inheritsRetention = config.Source != kmsg.ConfigSourceDynamicTopicConfig
				}
			}
			switch {
			case r.ErrorCode != 0: // the node is behind
			case r.ResourceType == kmsg.ConfigResourceTypeBroker:
				o.trashOn = append(o.trashOn, values.number(trashSetting) > 0)
				o.defaultRetentions = append(o.defaultRetentions, cmp.Or(values[defaultRetention], "604800000"))
			default:
				o.topics[r.ResourceName].settings = append(o.topics[r.ResourceName].settings, values)
			}
		}
	}
	return nil
}

// read fetches the partition's committed records. If those in the object store fail, it goes on with the local ones.
func (p *partition) read(c *kclient.Client, tiered bool) {
	const unknownEnd = 1 << 62
	p.records, p.damaged = map[entry]bool{}, map[int64]bool{}
	if tiered {
		listed, _ := c.ListOffsets([]kclient.Route{p.Route}, kclient.OffsetQuery{Timestamp: kclient.EarliestLocal})
		p.localStart = listed[0].Offset
	}
	for next := int64(0); ; {
		data, err := c.Fetch(p.Route, next, kclient.FetchOptions{MaxBytes: 1 << 20, MaxWait: 200 * time.Millisecond, Isolation: kclient.ReadCommitted})
		if errors.Is(err, kerr.OffsetOutOfRange) && data.LogStartOffset > next {
			next = data.LogStartOffset
			continue
		}
		if err == nil {
			p.start, p.stable, p.end = data.LogStartOffset, data.LastStableOffset, data.HighWatermark
			options := kgo.ProcessFetchPartitionOpts{Offset: next, IsolationLevel: kgo.ReadCommitted()}
			fetched, after := kgo.ProcessFetchPartition(options, data, kgo.DefaultDecompressor(), nil)
			for _, r := range fetched.Records {
				p.records[entry{p.Partition, r.Offset, string(r.Key), string(r.Value), r.Timestamp.UnixMilli()}] = true
			}
			if after >= p.stable {
				return
			}
			if after > next {
				next = after
				continue
			}
			err = cmp.Or(fetched.Err, errors.New("the fetch returns nothing"))
		}
		p.readErr = cmp.Or(p.readErr, fmt.Errorf("offset %d: %w", next, err))
		if errors.Is(err, kerr.KafkaStorageError) && next < p.localStart {
			p.damaged[next] = true
			next++
			continue
		}
		if p.unreadTo == 0 {
			p.unreadFrom = next
		}
		if next >= p.localStart {
			p.unreadTo = unknownEnd
			return
		}
		next, p.unreadTo = p.localStart, p.localStart
	}
}

// refreshLocalStarts updates the local starts of the last observation. They rise without a policy once a replica that
// has skipped records leads. A start stays as it was while a follower has more on disk than its leader.
func (w *world) refreshLocalStarts() {
	now := &observation{topics: map[string]*topic{}}
	if w.site.observeTopics(now) != nil {
		return
	}
	var replicas []telemetry.Partition
	for _, n := range w.site.selectNodes(func(n *node) bool { return n.broker != nil }) {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		sample, _ := n.broker.Sample(ctx, telemetry.WithPartitions)
		cancel()
		replicas = append(replicas, sample.Partitions...)
	}
	for _, leader := range replicas {
		before, t := w.seen.topicByID(topicID(leader.TopicID)), now.topicByID(topicID(leader.TopicID))
		hasMore := func(r telemetry.Partition) bool {
			return r.TopicID == leader.TopicID && r.Index == leader.Index && r.SizeBytes > leader.SizeBytes
		}
		if !leader.Leader || t == nil || before == nil || !before.tiered() || int(leader.Index) >= len(before.partitions) || slices.ContainsFunc(replicas, hasMore) {
			continue
		}
		p := before.partitions[leader.Index]
		listed, _ := w.site.client().ListOffsets([]kclient.Route{t.partitions[leader.Index].Route}, kclient.OffsetQuery{Timestamp: kclient.EarliestLocal})
		p.localStart = max(p.localStart, listed[0].Offset)
	}
}

func (s *site) observeAccess(o *observation) {
	o.access = map[string]map[string]int32{}
	for _, user := range users {
		resp, err := s.requestAs(user, &kmsg.MetadataRequest{IncludeTopicAuthorizedOperations: true})
		if errors.Is(err, kerr.SaslAuthenticationFailed) {
			continue
		} else if err != nil {
			o.access = nil
			return
		}
		o.access[user] = map[string]int32{}
		for _, t := range resp.(*kmsg.MetadataResponse).Topics {
			o.access[user][*t.Topic] = t.AuthorizedOperations
		}
	}
}

// hasWord reports whether text has word, and not only as a part of another name.
func hasWord(text, word string) bool {
	isSeparator := func(r rune) bool { return strings.ContainsRune(" \t\n,:;/@()\"=", r) }
	return slices.ContainsFunc(strings.FieldsFunc(text, isSeparator), func(f string) bool { return strings.TrimSuffix(f, ".") == word })
}
