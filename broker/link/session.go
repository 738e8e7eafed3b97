package link

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/kclient"
	"github.com/pawlbroker/pawl/broker/kclient/logcopy"
	"github.com/pawlbroker/pawl/broker/link/linkwire"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/storage/record"
)

// session has connections to both clusters of a link.
type session struct {
	env          Env
	link         *metadata.Link // when the session was opened
	spec         Spec
	source, dest *kclient.Client
	conns        []Conn
}

// open connects on demand. The session must be closed even after an error.
func (s *session) open() (err error) {
	if s.spec, err = ParseSpec(s.link.Spec); err != nil {
		return err
	}
	if s.source, err = s.adopt(s.env.Dial(s.spec.Bootstrap, s.link.Secret)); err != nil {
		return err
	}
	s.dest, err = s.adopt(s.env.Connect())
	return err
}

func (s *session) adopt(conn Conn, err error) (*kclient.Client, error) {
	if err != nil {
		return nil, err
	}
	s.conns = append(s.conns, conn)
	return &kclient.Client{Runtime: s.env, Transport: conn}, nil
}

func (s *session) close() {
	for _, conn := range s.conns {
		conn.Close()
	}
}

// silencePerAddress is the time for each bootstrap address, which the client tries in turn. Twice that is enough to
// connect and log in over a line with a round trip of a second.
const silencePerAddress = 5 * time.Second

// probeSource fails if the source is silent, which the session's patient connections take much longer to notice. It
// leaves other errors to the next request.
func (s *session) probeSource() error {
	conn, err := s.env.Dial(s.spec.Bootstrap, s.link.Secret)
	if err != nil {
		return err
	}
	maxSilence := time.Duration(len(s.spec.Bootstrap)+1) * silencePerAddress
	deadline, done := s.env.Now().Add(maxSilence), false
	return kclient.ForEach(s.env, 2, 2, func(i int) error {
		if i == 0 {
			_, _ = conn.Request(kclient.AnyNode, &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}})
			s.env.locked(func() { done = true })
			return nil
		}
		defer conn.Close() // ends the request
		for responded := false; !responded; s.env.locked(func() { responded = done }) {
			if s.env.Now() >= deadline {
				return retriablef("the source has not responded within %v", maxSilence)
			}
			if err := s.env.Sleep(20 * time.Millisecond); err != nil {
				return err
			}
		}
		return nil
	})
}

// fenced returns a client that changes the destination in the link's name.
func (s *session) fenced(fence linkwire.Fence) *kclient.Client {
	return &kclient.Client{Runtime: s.env, Transport: Fenced(s.dest.Transport, fence)}
}

// change sends one of the changes that accept any epoch of the link.
func (s *session) change(change linkwire.Change) (linkwire.Changed, error) {
	change.Fence = linkwire.FenceFor(s.link)
	return Change(s.dest, int32(s.env.Node), change)
}

// endpoint is a partition of one cluster under one leader.
type endpoint struct {
	kclient.Route
	epoch record.LeaderEpoch
}

func (e endpoint) at(offset record.Offset) logcopy.Position {
	return logcopy.Position{Route: e.Route, Offset: offset, LeaderEpoch: e.epoch, LastEpoch: record.NoEpoch}
}

// pair is a partition of a mirror with its original. Operations take many pairs, which fail independently.
type pair struct {
	topic          *metadata.Topic
	source, mirror endpoint
	checkpoint     checkpoint
	version        int64 // of checkpoint
	// The offsets as last read. end is the mirror's.
	sourceStart, sourceStable, sourceEnd, start, end record.Offset
	// err is the first failure, after which operations skip the pair.
	err error
}

func newPair(t *metadata.Topic, p *metadata.Partition) *pair {
	route := kclient.Route{TopicPartition: kclient.TopicPartition{Topic: t.Name, Partition: p.Index}, TopicID: t.ID, Leader: int32(p.Leader)}
	return &pair{topic: t, mirror: endpoint{route, p.LeaderEpoch}}
}

func (p *pair) fail(err error) { p.err = cmp.Or(p.err, err) }

func (p *pair) position() linkwire.Position {
	return linkwire.Position{Topic: p.topic.ID, LeaderEpoch: p.mirror.epoch, Version: p.version}
}

// write returns a change of the mirror that fails once it has another leader or checkpoint.
func (p *pair) write() logcopy.Write {
	w := logcopy.Write{Route: p.mirror.Route}
	p.position().Set(&w.Tags)
	return w
}

// healthy returns the pairs without an error.
func healthy(pairs []*pair) []*pair {
	return where(pairs, func(p *pair) bool { return p.err == nil })
}

func where[T any](items []T, keep func(T) bool) (kept []T) {
	for _, item := range items {
		if keep(item) {
			kept = append(kept, item)
		}
	}
	return kept
}

// config returns a mirror's current settings.
func (s *session) config(p *pair) metadata.TopicConfig {
	image := s.env.Image()
	t, _ := image.TopicByID(p.topic.ID)
	return cmp.Or(t, p.topic).Config(metadata.BrokerConfig{}.WithDynamic(image, s.env.Node))
}

var errRecreated = errors.New("the topic was deleted and created again on the source")

// locate finds the pairs' leaders on the source. It returns the error that affects them all, as when the source's
// addresses now belong to another cluster.
func (s *session) locate(pairs []*pair) error {
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
	for _, topic := range kclient.GroupBy(pairs, func(p *pair) string { return p.topic.Name }) {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: new(topic[0].topic.Name)})
	}
	resp, err := kclient.Send[*kmsg.MetadataResponse](s.source, kclient.AnyNode, req)
	if err != nil {
		err = fmt.Errorf("source: %w", err)
	} else if id := *cmp.Or(resp.ClusterID, new("")); id != s.link.SourceCluster {
		err = fmt.Errorf("the source has the cluster id %q, but the link was created for %q", id, s.link.SourceCluster)
	}
	topicErrs, found := map[string]error{}, map[kclient.TopicPartition]endpoint{}
	if err == nil {
		for _, t := range resp.Topics {
			name := *cmp.Or(t.Topic, new(""))
			topicErrs[name] = kerr.ErrorForCode(t.ErrorCode)
			for _, p := range t.Partitions {
				tp := kclient.TopicPartition{Topic: name, Partition: p.Partition}
				found[tp] = endpoint{kclient.Route{TopicPartition: tp, TopicID: t.TopicID, Leader: p.Leader}, record.LeaderEpoch(p.LeaderEpoch)}
			}
		}
	}
	for _, p := range pairs {
		e, ok := found[p.mirror.TopicPartition]
		switch pinned := p.topic.Mirror.Source; {
		case err != nil:
			p.fail(err)
		case !ok:
			s.onSource().fail(p, cmp.Or[error](topicErrs[p.topic.Name], kerr.UnknownTopicOrPartition))
		case pinned != metadata.TopicID{} && pinned != e.TopicID:
			p.fail(errRecreated)
		case e.Leader < 0:
			s.onSource().fail(p, kerr.LeaderNotAvailable)
		case e.epoch < 0:
			p.fail(errors.New("the source reports no leader epochs, which a link needs to detect divergence"))
		default:
			p.source = e
		}
	}
	return err
}
