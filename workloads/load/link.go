package load

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// The request versions of the raw drivers. They predate topic ids, so that a pre-encoded
// request is valid for any broker.
const (
	produceVersion  = 9
	fetchVersion    = 11
	metadataVersion = 9
	createVersion   = 5
)

const (
	readBuffer    = 64 << 10
	correlationAt = 8 // position of the correlation id in a request, counting the length prefix
	setupPause    = 20 * time.Millisecond
)

// ErrAnswer means that a response is malformed or does not match its request.
var ErrAnswer = errors.New("unexpected response")

var formatter = kmsg.NewRequestFormatter(kmsg.FormatterClientID("pawl-load"))

// link is one connection to one broker.
type link struct {
	sock        net.Conn
	in          *bufio.Reader
	correlation int32 // correlation id of the last request
}

// closeOnCancel closes the connection when ctx ends, unless release is called first.
func (l *link) closeOnCancel(ctx context.Context) (release func() bool) {
	return context.AfterFunc(ctx, func() { l.sock.Close() })
}

// roundTrip sends a request and waits for its response.
func (l *link) roundTrip(request kmsg.Request) (kmsg.Response, error) {
	l.correlation++
	if _, err := l.sock.Write(formatter.AppendRequest(nil, request, l.correlation)); err != nil {
		return nil, err
	}
	frame, err := l.readResponse(l.correlation)
	if err != nil {
		return nil, err
	}
	response := request.ResponseKind()
	// Skip the header's tagged fields. An ApiVersions response never has them (KIP-511).
	if response.IsFlexible() && response.Key() != int16(kmsg.ApiVersions) {
		r := kbin.Reader{Src: frame}
		kmsg.SkipTags(&r)
		frame = r.Src
	}
	return response, response.ReadFrom(frame)
}

// readResponse reads the next response, checks its correlation id and returns the bytes after it. They
// are valid until the next read.
func (l *link) readResponse(correlation int32) ([]byte, error) {
	head, err := l.in.Peek(8)
	if err != nil {
		return nil, err
	}
	size := int(int32(binary.BigEndian.Uint32(head)))
	if got := int32(binary.BigEndian.Uint32(head[4:])); got != correlation || size < 4 {
		return nil, fmt.Errorf("%w: correlation id %d of %d bytes, want %d", ErrAnswer, got, size, correlation)
	}
	// size excludes its own 4 bytes. A response that fits the read buffer is returned without a copy.
	if size+4 <= readBuffer {
		frame, err := l.in.Peek(size + 4)
		if err != nil {
			return nil, err
		}
		l.in.Discard(size + 4)
		return frame[8:], nil
	}
	frame := make([]byte, size+4)
	if _, err := io.ReadFull(l.in, frame); err != nil {
		return nil, err
	}
	return frame[8:], nil
}

// ready reports whether a whole response can be read without waiting.
func (l *link) ready() bool {
	if l.in.Buffered() < 4 {
		return false
	}
	head, _ := l.in.Peek(4)
	return l.in.Buffered()-4 >= int(int32(binary.BigEndian.Uint32(head)))
}

// roundTripAny tries the brokers in order and returns the first response.
func roundTripAny(ctx context.Context, cfg Config, request kmsg.Request) (response kmsg.Response, err error) {
	for _, addr := range cfg.Brokers {
		var l *link
		if l, err = dial(ctx, cfg, addr); err != nil {
			continue
		}
		release := l.closeOnCancel(ctx)
		response, err = l.roundTrip(request)
		release()
		l.sock.Close()
		if err == nil {
			return response, nil
		}
	}
	return nil, err
}

// leaders returns the partitions by the address of their leader. It waits until
// every partition has one.
func leaders(ctx context.Context, cfg Config) (map[string][]int32, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Version = metadataVersion
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = kmsg.StringPtr(cfg.Topic)
	request.Topics = append(request.Topics, topic)
	for {
		response, err := roundTripAny(ctx, cfg, request)
		if err != nil {
			return nil, fmt.Errorf("metadata of topic %s: %w", cfg.Topic, err)
		}
		led, err := partitionsByLeader(response.(*kmsg.MetadataResponse), cfg.Partitions)
		if err == nil {
			return led, nil
		}
		if !kerr.IsRetriable(err) {
			return nil, fmt.Errorf("metadata of topic %s: %w", cfg.Topic, err)
		}
		if err := pause(ctx); err != nil {
			return nil, err
		}
	}
}

// partitionsByLeader groups the first partitions of the response's only topic by their leader's address. It
// returns ErrConfig if the topic has fewer, and a retriable error if one has no leader.
func partitionsByLeader(response *kmsg.MetadataResponse, partitions int) (map[string][]int32, error) {
	addr := addressesOf(response)
	if len(response.Topics) != 1 {
		return nil, fmt.Errorf("%w: %d topics, want 1", ErrAnswer, len(response.Topics))
	}
	topic := response.Topics[0]
	if err := kerr.ErrorForCode(topic.ErrorCode); err != nil {
		return nil, err
	}
	if len(topic.Partitions) < partitions {
		return nil, fmt.Errorf("%w: %d partitions, want %d", ErrConfig, len(topic.Partitions), partitions)
	}
	led := map[string][]int32{}
	for _, p := range topic.Partitions[:partitions] {
		leader, ok := addr[p.Leader]
		if !ok || p.ErrorCode != 0 {
			return nil, kerr.LeaderNotAvailable
		}
		led[leader] = append(led[leader], p.Partition)
	}
	return led, nil
}

// Leaders counts the partitions of a cluster by leader.
type Leaders struct {
	Partitions int
	By         map[string]int // by the leader's host:port
	Nobody     int            // partitions without a leader
}

// Led returns the leader counts of all topics, according to the broker at addr.
func Led(ctx context.Context, addr string) (Leaders, error) {
	request := kmsg.NewPtrMetadataRequest()
	request.Version = metadataVersion
	all, err := roundTripAny(ctx, Config{Brokers: []string{addr}}, request)
	if err != nil {
		return Leaders{}, fmt.Errorf("metadata of all topics: %w", err)
	}
	response := all.(*kmsg.MetadataResponse)
	addrs := addressesOf(response)
	led := Leaders{By: map[string]int{}}
	for _, t := range response.Topics {
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			return Leaders{}, fmt.Errorf("metadata of topic %s: %w", *t.Topic, err)
		}
		for _, p := range t.Partitions {
			led.Partitions++
			if leader, ok := addrs[p.Leader]; ok && p.ErrorCode == 0 {
				led.By[leader]++
			} else {
				led.Nobody++
			}
		}
	}
	return led, nil
}

// addressesOf returns each broker's host:port by node id.
func addressesOf(response *kmsg.MetadataResponse) map[int32]string {
	addrs := map[int32]string{}
	for _, b := range response.Brokers {
		addrs[b.NodeID] = net.JoinHostPort(b.Host, fmt.Sprint(b.Port))
	}
	return addrs
}

// pause waits before a retry, or returns the error of ctx if that ends first.
func pause(ctx context.Context) error {
	timer := time.NewTimer(setupPause)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-timer.C:
		return nil
	}
}
