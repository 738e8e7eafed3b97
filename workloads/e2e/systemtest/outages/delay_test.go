//go:build outages && linux

package outages

import (
	"io"
	"net"
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// delayNodes gives the nodes a round-trip time between each other. Their packets are routed through a TUN device, since
// not every kernel has netem.
func delayNodes(t *testing.T, roundTrip time.Duration) {
	fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC, 0)
	must(t, err)
	request, err := unix.NewIfreq("delay")
	must(t, err)
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI | unix.IFF_VNET_HDR)
	must(t, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
	must(t, unix.IoctlSetInt(fd, unix.TUNSETOFFLOAD, unix.TUN_F_CSUM|unix.TUN_F_TSO4)) // for packets of up to 64 KiB
	run(t, "sh", "-ec", `
		cd /proc/sys/net/ipv4
		echo 1 > ip_forward
		echo 0 | tee conf/*/rp_filter
		ip link set delay up txqueuelen 10000
		ip route add default dev delay table 1
		ip rule add iif br0 table 1`)
	for _, from := range nodeHosts {
		for _, to := range nodeHosts {
			run(t, "ip", "-n", from.String(), "route", "add", to.ip(), "via", testHost.ip())
		}
	}
	go echoPackets(os.NewFile(uintptr(fd), "delay"), roundTrip/2)
}

func echoPackets(device *os.File, delay time.Duration) {
	type packet struct {
		data []byte
		due  time.Time
	}
	queue := make(chan packet, 10_000)
	defer close(queue)
	go func() {
		for p := range queue {
			sleepUntil(p.due)
			device.Write(p.data) // a failure loses the packet
		}
	}()
	for buf := make([]byte, 128<<10); ; {
		n, err := device.Read(buf)
		if err != nil {
			return
		}
		queue <- packet{append([]byte(nil), buf[:n]...), time.Now().Add(delay)}
	}
}

// sleepUntil is more precise than time.Sleep, which an idle program rounds up to a millisecond.
func sleepUntil(due time.Time) {
	for wait := time.Until(due); wait > 0; wait = time.Until(due) {
		unix.Nanosleep(new(unix.NsecToTimespec(int64(wait))), nil)
	}
}

// within runs a function whose new sockets belong to the host.
func (h host) within(t *testing.T, open func() error) {
	namespace, err := os.Open("/run/netns/" + h.String())
	must(t, err)
	defer namespace.Close()
	done := make(chan error)
	go func() {
		runtime.LockOSThread()
		if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
			done <- err
			return
		}
		done <- open()
		select {} // the end of the thread would kill the nodes that it has started
	}()
	must(t, <-done)
}

// tcpBytesPerSecond measures one TCP connection between two hosts.
func tcpBytesPerSecond(t *testing.T, from, to host) float64 {
	var listener net.Listener
	var sender net.Conn
	to.within(t, func() (err error) {
		listener, err = net.Listen("tcp", to.ip()+":0")
		return err
	})
	defer listener.Close()
	from.within(t, func() (err error) {
		sender, err = net.Dial("tcp", listener.Addr().String())
		return err
	})
	defer sender.Close()
	receiver, err := listener.Accept()
	must(t, err)
	defer receiver.Close()
	go func() {
		for block := make([]byte, 1<<20); ; {
			if _, err := sender.Write(block); err != nil {
				return
			}
		}
	}()
	var bytes int64
	for range 2 { // the first period warms up
		must(t, receiver.SetReadDeadline(time.Now().Add(*loadDuration)))
		bytes, _ = io.Copy(io.Discard, receiver) // until the deadline
	}
	return float64(bytes) / loadDuration.Seconds()
}
