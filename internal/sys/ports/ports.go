// Package ports reserves loopback ports for listeners that open later, or that close and open again.
//
// A port found by listening on port 0 does not stay free, because the kernel gives such ports to outgoing connections
// too. This package therefore chooses ports below the kernel's ephemeral range. It also holds a UDP socket with the
// same number, which keeps other users of this package, in any process, from choosing the port.
package ports

import (
	"fmt"
	"math/rand/v2"
	"net"
	"strconv"
)

// Linux's ephemeral range begins at 32768 by default, and that of macOS at 49152.
const (
	firstPort   = 20000
	portCount   = 10000
	maxAttempts = 1000
)

// Reservations is a set of reserved ports. The zero value is empty.
type Reservations struct {
	sockets []net.PacketConn
}

// Address returns host:port for a port on loopback.
func Address(port int) string { return "127.0.0.1:" + strconv.Itoa(port) }

// Reserve reserves the given port. It fails if the port is reserved or in use.
func (r *Reservations) Reserve(port int) error {
	socket, err := net.ListenPacket("udp", Address(port))
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", Address(port))
	if err != nil {
		socket.Close()
		return err
	}
	r.sockets = append(r.sockets, socket)
	return listener.Close()
}

// ReserveAny reserves a free port and returns it.
func (r *Reservations) ReserveAny() (port int, err error) {
	for range maxAttempts {
		port = firstPort + rand.IntN(portCount)
		if err = r.Reserve(port); err == nil {
			return port, nil
		}
	}
	return 0, fmt.Errorf("no free loopback port: %w", err)
}

// ReserveAddresses reserves count free ports and returns their addresses.
func (r *Reservations) ReserveAddresses(count int) ([]string, error) {
	addrs := make([]string, count)
	for i := range addrs {
		port, err := r.ReserveAny()
		if err != nil {
			return nil, err
		}
		addrs[i] = Address(port)
	}
	return addrs, nil
}

// Release ends all reservations.
func (r *Reservations) Release() {
	for _, socket := range r.sockets {
		socket.Close()
	}
	r.sockets = nil
}

// Test is the part of testing.TB that ForTest needs.
type Test interface {
	Cleanup(func())
	Fatal(args ...any)
}

// ForTest reserves a free port until the test ends.
func ForTest(t Test) int {
	var r Reservations
	t.Cleanup(r.Release)
	port, err := r.ReserveAny()
	if err != nil {
		t.Fatal(err)
	}
	return port
}
