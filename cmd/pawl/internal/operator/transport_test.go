package operator

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/pawlbroker/pawl/broker/kclient"
)

const requestTimeout = time.Second

// versions has the APIs that are not sent in the newest version that kmsg knows.
var versions = map[kmsg.Key]int16{kmsg.Produce: 13, kmsg.Fetch: 13, kmsg.Metadata: 12, kmsg.ListOffsets: 9, kmsg.InitProducerID: 5,
	kmsg.EndTxn: 5, kmsg.OffsetFetch: 8, kmsg.FindCoordinator: 4, kmsg.DeleteTopics: 5}

// client returns a client without a cache or retries, so that it shows the cluster as it is now.
func (s *site) client() *kclient.Client {
	return &kclient.Client{Runtime: kclient.Immediate{}, Transport: s}
}

// Request implements kclient.Transport.
func (s *site) Request(node int32, req kmsg.Request) (kmsg.Response, error) {
	addr := s.addr(clientPort, node)
	if node == kclient.AnyNode {
		addr = s.addrs(clientPort)[0]
	}
	for {
		s.mu.Lock()
		idle := s.idle[addr]
		s.idle[addr] = idle[:max(len(idle)-1, 0)]
		var c net.Conn
		if len(idle) > 0 {
			c = idle[len(idle)-1]
		}
		s.mu.Unlock()
		if c == nil {
			var err error
			if c, err = s.host.Dial(context.Background(), "tcp", addr); err != nil {
				return nil, err
			}
		}
		resp, err := roundTrip(c, req)
		if err == nil {
			s.mu.Lock()
			defer s.mu.Unlock()
			s.idle[addr] = append(s.idle[addr], c)
			return resp, nil
		}
		c.Close()
		// A connection to a node that has restarted since fails before it sends anything.
		if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "write" || len(idle) == 0 {
			return nil, err
		}
	}
}

func roundTrip(c net.Conn, req kmsg.Request) (kmsg.Response, error) {
	version, ok := versions[kmsg.Key(req.Key())]
	if !ok {
		version = req.MaxVersion()
	}
	req.SetVersion(version)
	c.SetDeadline(time.Now().Add(requestTimeout))
	if _, err := c.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 0)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(c, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	if _, err := io.ReadFull(c, frame); err != nil {
		return nil, err
	}
	resp, headerBytes := req.ResponseKind(), 4
	if resp.IsFlexible() {
		headerBytes++ // no tags
	}
	return resp, resp.ReadFrom(frame[headerBytes:])
}

// requestAs logs in as a user, whose password is its name, and sends one request.
func (s *site) requestAs(user string, req kmsg.Request) (kmsg.Response, error) {
	c, err := s.host.Dial(context.Background(), "tcp", s.addrs(userPort)[0])
	if err != nil {
		return nil, err
	}
	defer c.Close()
	mechanism := scram.Auth{User: user, Pass: user}.AsSha256Mechanism()
	if _, err := roundTrip(c, &kmsg.SASLHandshakeRequest{Mechanism: mechanism.Name()}); err != nil {
		return nil, err
	}
	session, message, err := mechanism.Authenticate(context.Background(), "")
	for done := false; err == nil && !done; {
		var resp kmsg.Response
		if resp, err = roundTrip(c, &kmsg.SASLAuthenticateRequest{SASLAuthBytes: message}); err != nil {
			break
		}
		challenge := resp.(*kmsg.SASLAuthenticateResponse)
		if err = kerr.ErrorForCode(challenge.ErrorCode); err == nil {
			done, message, err = session.Challenge(challenge.SASLAuthBytes)
		}
	}
	if err != nil {
		return nil, err
	}
	return roundTrip(c, req)
}
