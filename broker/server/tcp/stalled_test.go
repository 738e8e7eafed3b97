package tcp

import (
	"bytes"
	"io"
	"testing"

	"github.com/pawlbroker/pawl/broker"
	"github.com/pawlbroker/pawl/storage/vfs"
)

func TestStalledConsumerPinsNoDescriptor(t *testing.T) {
	const size = 48 << 20 // more than the socket buffers hold
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cache := vfs.NewCache(vfs.OS(t.TempDir()), 1)
	defer cache.Close()
	file, err := cache.Create("segment")
	check(err)
	_, err = file.WriteAt(bytes.Repeat([]byte("x"), size), 0)
	check(err)
	if !hasDescriptor(file) {
		t.Fatal("a cached file does not use sendfile")
	}
	c := open(t, DefaultConfig(), func(env broker.Env, ev broker.Event) {
		switch ev := ev.(type) {
		case broker.Request:
			env.Network.Reply(ev.Caller, fetched(file, 0, size))
		case broker.ReadFailed:
			t.Errorf("removal reported as a disk error: %v", ev)
		}
	}).dial()
	c.send(framed(1, fetchRequest()))
	_, err = io.CopyN(io.Discard, c, 4096)
	check(err)

	// Create needs the only descriptor, so it returns once the old file is closed.
	check(cache.Remove("segment"))
	_, err = cache.Create("segment")
	check(err)
	if n, err := io.Copy(io.Discard, c); err != nil || n >= size-4096 {
		t.Errorf("read %d more bytes, %v; want a truncated response", n, err)
	}
}
