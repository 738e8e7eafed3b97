package ports

import (
	"net"
	"testing"
)

func TestReservedPortIsFreeOnlyForListening(t *testing.T) {
	var owner, other Reservations
	defer owner.Release()
	defer other.Release()
	port, err := owner.ReserveAny()
	if err != nil {
		t.Fatal(err)
	}
	if other.Reserve(port) == nil {
		t.Errorf("port %d was reserved twice", port)
	}
	listener, err := net.Listen("tcp", Address(port))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	owner.Release()
	if other.Reserve(port) == nil {
		t.Errorf("port %d was reserved while in use", port)
	}
}
