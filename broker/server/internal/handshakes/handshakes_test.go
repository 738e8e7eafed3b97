package handshakes

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func withOneSlot(t *testing.T, test func(t *testing.T, accept func() (*Conn, net.Conn))) {
	original := slots
	defer func() { slots = original }()
	synctest.Test(t, func(t *testing.T) {
		slots = make(chan struct{}, 1)
		q := NewQueue()
		test(t, func() (*Conn, net.Conn) {
			server, client := net.Pipe()
			return q.Wrap(server), client
		})
	})
}

func TestSlotIsHeldOnlyWhileComputing(t *testing.T) {
	withOneSlot(t, func(t *testing.T, accept func() (*Conn, net.Conn)) {
		c, client := accept()
		transfer := func(f func([]byte) (int, error)) func() { return func() { f(make([]byte, 1)) } }
		for _, step := range []struct {
			name  string
			run   func()
			slots int
		}{
			{"the hello has arrived", func() { Begin(c) }, 1},
			{"a write waits", transfer(c.Write), 0},
			{"the client has read", transfer(client.Read), 0},
			{"a read waits", transfer(c.Read), 0},
			{"the client has written", transfer(client.Write), 1},
			{"another read waits", transfer(c.Read), 0},
			{"the client has finished", transfer(client.Write), 1},
			{"the handshake has ended", c.EndHandshake, 0},
			{"a request is awaited", transfer(c.Read), 0},
			{"a request has arrived", transfer(client.Write), 0},
		} {
			go step.run()
			synctest.Wait()
			if len(slots) != step.slots {
				t.Errorf("%s: %d slots are held, want %d", step.name, len(slots), step.slots)
			}
		}
	})
}

func TestQueueIsNotTheClientsTime(t *testing.T) {
	withOneSlot(t, func(t *testing.T, accept func() (*Conn, net.Conn)) {
		Acquire()
		first, _ := accept()
		go Begin(first)
		time.Sleep(time.Minute)
		if took := first.ClientTime(time.Minute); took != 0 {
			t.Errorf("a queued client has taken %v", took)
		}
		second, _ := accept()
		go second.Close()
		if err := Begin(second); !errors.Is(err, net.ErrClosed) {
			t.Errorf("closed in the queue: %v", err)
		}
		Release()
		synctest.Wait()
		if took := first.ClientTime(time.Minute + time.Second); took != time.Second {
			t.Errorf("the client has taken %v, want 1s", took)
		}
	})
}
