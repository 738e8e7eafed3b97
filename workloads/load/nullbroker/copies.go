package nullbroker

import (
	"bufio"
	"encoding/binary"
	"fmt"
	"io"
	"net"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file imitates the cost of replication: a broker forwards each Produce and CreateTopics request
// to all other brokers.

// forwarderClientID marks requests from another broker, which are not forwarded again.
const forwarderClientID = "null-broker-copy"

// createVersion is the version of forwarded CreateTopics requests.
const createVersion = 4

// follower is a connection to another broker, over which one client connection forwards its produce
// requests. Client connections are not ordered with each other, so the replicas' logs may differ in
// order.
type follower struct {
	sock            net.Conn
	in              *bufio.Reader
	pendingVersions []int16 // versions of the outstanding responses, oldest first
}

func dialFollower(addr string) (*follower, error) {
	sock, err := net.Dial("tcp", addr)
	if err != nil {
		return nil, err
	}
	return &follower{sock: sock, in: bufio.NewReader(sock)}, nil
}

// send adds a header to an encoded request body and sends it. It does not wait for the response.
func (f *follower) send(h header, body []byte) error {
	// The first 4 bytes are for the frame's size, which is set last.
	head := make([]byte, 4, 4+8+2+len(forwarderClientID)+1)
	head = binary.BigEndian.AppendUint16(head, uint16(h.key))
	head = binary.BigEndian.AppendUint16(head, uint16(h.version))
	head = binary.BigEndian.AppendUint32(head, uint32(h.correlationID))
	head = binary.BigEndian.AppendUint16(head, uint16(len(forwarderClientID)))
	head = append(head, forwarderClientID...)
	// In a flexible version, the header ends with an empty list of tagged fields.
	if versions := supportedVersions[h.key]; versions.firstFlexible >= 0 && h.version >= versions.firstFlexible {
		head = append(head, 0)
	}
	binary.BigEndian.PutUint32(head, uint32(len(head)-4+len(body)))
	_, err := (&net.Buffers{head, body}).WriteTo(f.sock)
	return err
}

// receive reads the next response, including its correlation id.
func (f *follower) receive() ([]byte, error) {
	var head [4]byte
	if _, err := io.ReadFull(f.in, head[:]); err != nil {
		return nil, err
	}
	size := int32(binary.BigEndian.Uint32(head[:]))
	if size < 4 || size > maxFrameBytes {
		return nil, fmt.Errorf("%w: %d bytes", errBadFrame, size)
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(f.in, frame)
	return frame, err
}

// awaitAcks reads the responses to all forwarded produce requests and returns the first error.
func (f *follower) awaitAcks() error {
	for _, version := range f.pendingVersions {
		frame, err := f.receive()
		if err != nil {
			return err
		}
		response := kmsg.NewPtrProduceResponse()
		response.Version = version
		r := kbin.Reader{Src: frame[4:]}
		if response.IsFlexible() {
			kmsg.SkipTags(&r)
		}
		if err := response.ReadFrom(r.Src); err != nil {
			return err
		}
		for _, t := range response.Topics {
			for _, p := range t.Partitions {
				if err := kerr.ErrorForCode(p.ErrorCode); err != nil {
					return fmt.Errorf("copy %s partition %d: %w", t.Topic, p.Partition, err)
				}
			}
		}
	}
	f.pendingVersions = f.pendingVersions[:0]
	return nil
}

// forward sends a produce request to every other broker. If expectResponse is set (acks is not 0),
// conn.flush waits for their responses.
func (c *conn) forward(h header, body []byte, expectResponse bool) error {
	if len(c.followers) == 0 {
		for _, addr := range c.broker.otherBrokers() {
			f, err := dialFollower(addr)
			if err != nil {
				return err
			}
			c.followers = append(c.followers, f)
		}
	}
	for _, f := range c.followers {
		if err := f.send(h, body); err != nil {
			return err
		}
		if expectResponse {
			f.pendingVersions = append(f.pendingVersions, h.version)
		}
	}
	return nil
}

// otherBrokers are the addresses of the cluster's other brokers.
func (b *Broker) otherBrokers() (addrs []string) {
	for i, addr := range b.cfg.Cluster {
		if i != b.cfg.Self {
			addrs = append(addrs, addr)
		}
	}
	return addrs
}

// createOnOthers creates a topic on the other brokers.
func (b *Broker) createOnOthers(name string, partitions int) error {
	request := kmsg.NewPtrCreateTopicsRequest()
	request.Version = createVersion
	topic := kmsg.NewCreateTopicsRequestTopic()
	topic.Topic = name
	topic.NumPartitions = int32(partitions)
	topic.ReplicationFactor = 1
	request.Topics = append(request.Topics, topic)
	for _, addr := range b.otherBrokers() {
		f, err := dialFollower(addr)
		if err != nil {
			return err
		}
		if err = f.send(header{key: request.Key(), version: createVersion}, request.AppendTo(nil)); err == nil {
			_, err = f.receive() // the error code is ignored, since the topic may already exist
		}
		f.sock.Close()
		if err != nil {
			return err
		}
	}
	return nil
}
