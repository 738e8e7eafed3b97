package pawltest

import (
	"fmt"
	"math/rand/v2"
	"net"
)

// portReservations keeps ports free while their nodes are down. The ports are below the
// kernel's ephemeral range, and a UDP socket with the same number keeps other clusters,
// also those of other processes, from choosing one.
type portReservations []net.PacketConn

// reserve returns count free loopback addresses.
func (r *portReservations) reserve(count int) (addrs []string, err error) {
	const maxAttempts, firstPort, portCount = 1000, 20000, 10000
	for range maxAttempts {
		addr := fmt.Sprintf("127.0.0.1:%d", firstPort+rand.IntN(portCount))
		if err = r.claim(addr); err != nil {
			continue
		}
		addrs = append(addrs, addr)
		if len(addrs) == count {
			return addrs, nil
		}
	}
	return nil, fmt.Errorf("no free loopback port: %w", err)
}

func (r *portReservations) claim(addr string) error {
	reservation, err := net.ListenPacket("udp", addr)
	if err != nil {
		return err
	}
	*r = append(*r, reservation)
	listener, err := net.Listen("tcp", addr)
	if err != nil {
		return err
	}
	return listener.Close()
}

func (r *portReservations) release() {
	for _, reservation := range *r {
		reservation.Close()
	}
}
