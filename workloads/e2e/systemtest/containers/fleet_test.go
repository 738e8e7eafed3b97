//go:build containers && linux

package containers

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/xdg-go/scram"
)

const fleetSize = 1000

// fleetLogin hashes the password once, which leaves the machine's CPUs to the node.
var fleetLogin, _ = scram.SHA512.NewClient("admin", "secret", "")

// bareConn is a Kafka connection without the retries and buffers of a client library.
type bareConn struct{ net.Conn }

func encode(req kmsg.Request) []byte { return new(kmsg.RequestFormatter).AppendRequest(nil, req, 1) }

// send returns the body of the response, which the caller must read.
func (c bareConn) send(frame []byte) (io.Reader, error) {
	if _, err := c.Write(frame); err != nil {
		return nil, err
	}
	var header struct{ Size, Correlation int32 }
	err := binary.Read(c, binary.BigEndian, &header)
	return io.LimitReader(c, int64(header.Size-4)), err
}

// exchange needs a request whose version is not flexible.
func exchange[R kmsg.Response](c bareConn, req kmsg.Request) (R, error) {
	resp := req.ResponseKind().(R)
	body, err := c.send(encode(req))
	if err != nil {
		return resp, err
	}
	data, err := io.ReadAll(body)
	if err != nil {
		return resp, err
	}
	return resp, resp.ReadFrom(data)
}

// dialBare logs in to the first node. The connection closes when ctx ends.
func (c *cluster) dialBare(ctx context.Context) (bareConn, error) {
	socket, err := (&net.Dialer{Timeout: 3 * time.Second}).DialContext(ctx, "tcp", c.containers[0].addr())
	if err != nil {
		return bareConn{}, err
	}
	context.AfterFunc(ctx, func() { socket.Close() })
	if c.tls == nil {
		return bareConn{socket}, nil
	}
	conn := bareConn{tls.Client(socket, &tls.Config{RootCAs: c.tls.RootCAs, ServerName: c.containers[0].ip})}
	if _, err := exchange[kmsg.Response](conn, &kmsg.SASLHandshakeRequest{Version: 1, Mechanism: "SCRAM-SHA-512"}); err != nil {
		return conn, err
	}
	for login, challenge := fleetLogin.NewConversation(), ""; ; {
		message, err := login.Step(challenge)
		if err != nil || login.Done() {
			return conn, err
		}
		resp, err := exchange[*kmsg.SASLAuthenticateResponse](conn, &kmsg.SASLAuthenticateRequest{Version: 1, SASLAuthBytes: []byte(message)})
		if err != nil {
			return conn, err
		}
		challenge = string(resp.SASLAuthBytes)
	}
}

// together runs client(0) to client(n-1) at once.
func together(n int, client func(i int)) {
	var running sync.WaitGroup
	for i := range n {
		running.Go(func() { client(i) })
	}
	running.Wait()
}

// connectFleet logs in all clients, which start within a second. Like real ones, they try again after a failure.
func (c *cluster) connectFleet(ctx context.Context, t *testing.T) []bareConn {
	const maxAttempts = 20
	conns, errs := make([]bareConn, fleetSize), make([]error, fleetSize)
	together(fleetSize, func(i int) {
		time.Sleep(time.Duration(i) * time.Millisecond) // or their key generation would stall this process
		for range maxAttempts {
			if conns[i], errs[i] = c.dialBare(ctx); errs[i] == nil {
				return
			}
			time.Sleep(100 * time.Millisecond)
		}
	})
	c.containers[0].wantRunning()
	for _, err := range errs {
		must(t, err)
	}
	return conns
}

// The times depend on the machine, so the test compares them only with each other.
func TestSecuredFleetReconnects(t *testing.T) {
	long(t)
	c := newCluster(t, 3, small...)
	c.secure(t)
	c.start()
	c.CreateTopic("events", 3)
	connected, err := c.dialBare(t.Context())
	must(t, err)
	// Each node leads a partition, so a fencing raises an epoch.
	leaderEpochs := func() (epochs []int32) {
		req := &kmsg.MetadataRequest{Version: 8, Topics: []kmsg.MetadataRequestTopic{{Topic: new("events")}}}
		resp, err := exchange[*kmsg.MetadataResponse](connected, req)
		must(t, err)
		for _, p := range resp.Topics[0].Partitions {
			epochs = append(epochs, p.LeaderEpoch)
		}
		return epochs
	}
	led := slices.IndexFunc([]int32{0, 1, 2}, func(p int32) bool { return c.Leader("events", p).ID == 1 })
	write := produceRequest("events", int32(led), batchOf(1, []byte("value")))
	awaitProduce(t, connected, write)
	before := leaderEpochs()

	for range 3 {
		ctx, disconnect := context.WithTimeout(t.Context(), 2*time.Minute)
		defer disconnect()
		var longest time.Duration
		failed := make(chan error, 1)
		go func() {
			var err error
			for ; err == nil && ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
				start := time.Now()
				err = connected.produce(write)
				longest = max(longest, time.Since(start))
			}
			failed <- err
		}()
		start := time.Now()
		c.connectFleet(ctx, t)
		took := time.Since(start)
		disconnect()
		err := <-failed
		t.Logf("last login after %d ms; longest write of a connected client %d ms", took.Milliseconds(), longest.Milliseconds())
		must(t, err)
		if longest > took/4 {
			t.Error("the connected client waited for over a quarter of the burst")
		}
	}
	if after := leaderEpochs(); !slices.Equal(before, after) {
		t.Errorf("the leader epochs went from %v to %v", before, after)
	}
}

func (c bareConn) produce(req kmsg.Request) error {
	resp, err := exchange[*kmsg.ProduceResponse](c, req)
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}
