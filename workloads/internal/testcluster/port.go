package testcluster

import (
	"fmt"
	"math/rand/v2"
	"net"
	"testing"
)

// FreeAddress reserves a loopback address until the test ends, so that a node can
// restart on it. The port is below the range that the kernel gives to outgoing
// connections, and a UDP socket with the same number keeps other tests off it.
func FreeAddress(t testing.TB) string {
	t.Helper()
	for range 100 {
		addr := fmt.Sprintf("127.0.0.1:%d", 20000+rand.IntN(10000))
		reservation, err := net.ListenPacket("udp", addr)
		if err != nil {
			continue
		}
		t.Cleanup(func() { reservation.Close() })
		if l, err := net.Listen("tcp", addr); err == nil {
			l.Close()
			return addr
		}
	}
	t.Fatal("no free port")
	return ""
}
