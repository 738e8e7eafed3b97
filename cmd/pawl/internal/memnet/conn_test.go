package memnet

import (
	"errors"
	"io"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

func TestPartitionHoldsBackDataAndCloseFollowsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const addr = "127.0.0.1:1"
		network := New()
		client, server := network.NewHost(), network.NewHost()
		if _, err := client.Dial(t.Context(), "tcp", addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Fatalf("dial without a listener: %v", err)
		}
		l, _ := server.Listen(addr)
		out, _ := client.Dial(t.Context(), "tcp", addr)
		in, _ := l.Accept()

		network.Partition([]*Host{client}, []*Host{server})
		out.Write([]byte("sent"))
		client.Close()
		for range 2 { // the second deadline reuses the timer
			deadline := time.Now().Add(time.Second)
			in.SetReadDeadline(deadline)
			if _, err := in.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || !time.Now().Equal(deadline) {
				t.Fatalf("read during the partition: %v, %v after the deadline", err, time.Since(deadline))
			}
		}
		in.SetReadDeadline(time.Time{})
		time.AfterFunc(time.Second, func() { network.Partition(nil, []*Host{client, server}) })
		if data, err := io.ReadAll(in); string(data) != "sent" || err != nil {
			t.Errorf("read after the partition: %q, %v", data, err)
		}
		if _, err := in.Write([]byte("a")); !errors.Is(err, syscall.EPIPE) {
			t.Errorf("write to a closed host: %v", err)
		}
		if _, err := client.Dial(t.Context(), "tcp", addr); err == nil {
			t.Error("a closed host has connected")
		}
	})
}
