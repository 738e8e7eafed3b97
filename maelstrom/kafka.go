package maelstrom

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/maelstrom/internal/protocol"
)

var (
	// errUnavailable means that the request had no effect and a retry may succeed.
	errUnavailable = errors.New("temporarily unavailable")
	// errRejected means that the request had no effect and a retry will not help.
	errRejected = errors.New("refused")
	// errUnknown means that the request may have taken effect, or may still do so.
	errUnknown = errors.New("outcome unknown")
)

// requester sends a Kafka request to a node and waits for the response. An error matches
// errNotSent if the request certainly did not reach the node.
type requester interface {
	request(ctx context.Context, to metadata.NodeID, req kmsg.Request) (kmsg.Response, error)
}

// anyBroker is the destination of a request that every broker serves. The requester chooses one whose
// metadata is likely to be current.
const anyBroker = metadata.NoNode

// service implements Maelstrom's kafka workload with Kafka requests. A key is a topic with
// one partition, and a message is a record. Any node serves any key: it finds the leader in
// a broker's metadata and sends the request there.
type service struct {
	requester      requester
	cluster        cluster
	acks           int16 // of Produce requests
	attemptTimeout time.Duration
	producers      producerPool
	group          string   // this node's consumer group
	groups         []string // the groups of all nodes
	committer      committer
}

func newService(nodes requester, c cluster, acks int16) *service {
	s := &service{
		requester:      nodes,
		cluster:        c,
		acks:           acks,
		attemptTimeout: attemptTimeout + c.latencyAllowance,
		group:          groupOf(c.self.name),
		committer:      committer{lock: make(chan struct{}, 1)},
	}
	for _, m := range c.nodes {
		s.groups = append(s.groups, groupOf(m.name))
	}
	return s
}

const (
	// retryBackoff is the delay between attempts.
	retryBackoff = 20 * time.Millisecond
	// attemptTimeout limits the wait for one response. The leader may have changed by then.
	attemptTimeout = 1500 * time.Millisecond
)

// hashedKeyBytes is the key length from which the topic name is a hash. Kafka limits topic
// names to 249 bytes, and hex encoding doubles the length.
const hashedKeyBytes = 120

// topicOf returns a key's topic name. A long key is hashed, and one with characters other than
// letters, digits and '-' is hex-encoded. Each form has its own prefix, so different keys get
// different names.
func topicOf(key string) string {
	if len(key) >= hashedKeyBytes {
		sum := sha256.Sum256([]byte(key))
		return "sum-" + hex.EncodeToString(sum[:])
	}
	for _, c := range []byte(key) {
		alphanumeric := '0' <= c && c <= '9' || 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
		if !alphanumeric && c != '-' {
			return "hex-" + hex.EncodeToString([]byte(key))
		}
	}
	return "key-" + key
}

// classifyError wraps the error code of a write in errUnavailable, errRejected or errUnknown.
func classifyError(code int16) error {
	err := kerr.ErrorForCode(code)
	switch {
	case err == nil:
		return nil
	case slices.Contains(retriableCodes, err):
		return fmt.Errorf("%w: %w", errUnavailable, err)
	case slices.Contains(permanentCodes, err):
		return fmt.Errorf("%w: %w", errRejected, err)
	}
	return fmt.Errorf("%w: %w", errUnknown, err)
}

var (
	// retriableCodes mean that the broker appended nothing and a retry may succeed.
	// NOT_LEADER_OR_FOLLOWER is not among them: a deposed leader also returns it for
	// batches that it has already appended.
	retriableCodes = []error{kerr.UnknownTopicOrPartition, kerr.LeaderNotAvailable, kerr.NotEnoughReplicas,
		kerr.NotController, kerr.ThrottlingQuotaExceeded, kerr.InvalidReplicationFactor}
	// permanentCodes mean that the request can never succeed.
	permanentCodes = []error{kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.InvalidRecord, kerr.CorruptMessage,
		kerr.InvalidTopicException, kerr.InvalidRequest, kerr.UnsupportedVersion, kerr.UnsupportedForMessageFormat,
		kerr.InvalidTimestamp, kerr.PolicyViolation, kerr.TopicAuthorizationFailed}
)

// backOff waits before a retry and reports whether ctx leaves time for one.
func backOff(ctx context.Context) bool {
	timer := time.NewTimer(retryBackoff)
	defer timer.Stop()
	select {
	case <-timer.C:
		return ctx.Err() == nil
	case <-ctx.Done():
		return false
	}
}

// sendRequest makes one attempt at a request whose response type is R. An error matches
// errUnavailable if the request was not sent, and otherwise errUnknown.
func sendRequest[R kmsg.Response](ctx context.Context, s *service, to metadata.NodeID, req kmsg.Request) (resp R, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.attemptTimeout)
	defer cancel()
	untyped, err := s.requester.request(ctx, to, req)
	switch {
	case errors.Is(err, errNotSent):
		return resp, fmt.Errorf("%w: %w", errUnavailable, err)
	case err != nil:
		return resp, fmt.Errorf("%w: %w", errUnknown, err)
	}
	resp, ok := untyped.(R)
	if !ok {
		return resp, fmt.Errorf("%w: unexpected response type", errUnknown)
	}
	return resp, nil
}

// awaitReady waits until the group coordinators respond, or ctx ends. In a new cluster that takes a
// controller and enough registered brokers to create a topic.
func (s *service) awaitReady(ctx context.Context) error {
	_, err := s.listCommitted(ctx, nil)
	return err
}

// send appends a message to a key and returns its offset.
func (s *service) send(ctx context.Context, key string, msg json.RawMessage) (int64, error) {
	return s.produce(ctx, topicOf(key), []byte(key), msg)
}

// poll returns each key's messages from the requested offset to the end.
func (s *service) poll(ctx context.Context, offsets map[string]int64) (map[string][]protocol.Entry, error) {
	from := map[string]int64{}
	for key, offset := range offsets {
		from[topicOf(key)] = max(offset, 0)
	}
	found, err := s.read(ctx, from)
	if err != nil {
		return nil, err
	}
	msgs := map[string][]protocol.Entry{}
	for key := range offsets {
		if entries := found[topicOf(key)]; len(entries) > 0 {
			msgs[key] = entries
		}
	}
	return msgs, nil
}
