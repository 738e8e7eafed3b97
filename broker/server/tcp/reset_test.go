package tcp

import (
	"errors"
	"io"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestShutdownResetsOnlyNewConnections(t *testing.T) {
	d := open(t, DefaultConfig(), echo)
	fresh, used := d.dial(), d.dial()
	fresh.send(framed(1, kmsg.NewPtrApiVersionsRequest()))
	fresh.receive()
	used.send(framed(1, metadataRequest()))
	used.receive()
	if err := d.Shutdown(t.Context()); err != nil {
		t.Fatal(err)
	}
	if _, err := fresh.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("a new connection ends with %v, which franz-go takes for missing SASL", err)
	}
	if _, err := used.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("a connection with responses ends with %v, which could discard them", err)
	}
}
