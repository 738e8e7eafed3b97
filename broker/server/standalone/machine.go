package standalone

import (
	"context"
	"errors"
	"net"

	"github.com/pawlbroker/pawl/broker/server/host"
	"github.com/pawlbroker/pawl/storage/vfs"
)

// Machine replaces the operating system's sockets and files, so that a broker can run in memory. Listen and
// Dial are required.
type Machine struct {
	// Listen opens a listener, whose addresses must be of type *net.TCPAddr.
	Listen func(addr string) (net.Listener, error)
	// Dial connects to another node.
	Dial func(ctx context.Context, network, addr string) (net.Conn, error)
	// Disk is the only data directory, for which Config.DataDir is just a name. It must be safe for
	// concurrent use. If it is nil, the broker uses the operating system's directories.
	Disk vfs.FS
}

// checkMachine rejects the settings that would bypass Config.Machine.
func (c *Config) checkMachine() error {
	switch settings := c.Node.Broker; {
	case c.Machine == nil:
		return nil
	case c.Machine.Disk != nil && (len(c.MoreDirs) > 0 || c.Record.Dir != "" || settings.Text(journalDirKey) != ""):
		return errors.New("a broker in memory has one data directory and no flight recorder or journal volume")
	case len(c.Cluster.BootstrapServers) > 0, settings.Text(webhookKey) != "", settings.Text(alertmanagersKey) != "":
		return errors.New("a broker in memory cannot reach bootstrap servers or alert receivers")
	}
	return nil
}

// openDirectories opens the data directories, of the operating system or of Config.Machine.
func (c *Config) openDirectories() ([]*host.Directory, error) {
	if c.Machine == nil || c.Machine.Disk == nil {
		return host.OpenDirectories(c.dirPaths(), c.Node.ID, c.ClusterID, c.Cluster.defaultClusterID())
	}
	d, err := host.OpenFS(c.DataDir, c.Machine.Disk, c.Node.ID, c.ClusterID, c.Cluster.defaultClusterID())
	return []*host.Directory{d}, err
}

// Listen opens a TCP listener on the broker's machine, for a server that runs beside it.
func (b *Broker) Listen(addr string) (net.Listener, error) {
	if b.machine != nil {
		return b.machine.Listen(addr)
	}
	return net.Listen("tcp", addr)
}

// listen opens a listener on the machine. A nil Machine calls system instead.
func (m *Machine) listen(addr string, system func(addr string) (*net.TCPListener, error)) (net.Listener, error) {
	if m != nil {
		return m.Listen(addr)
	}
	l, err := system(addr)
	if err != nil {
		return nil, err // a nil interface, not one that holds a nil pointer
	}
	return l, nil
}

// dial connects from the machine. A nil Machine uses the operating system.
func (m *Machine) dial(ctx context.Context, addr string) (net.Conn, error) {
	if m != nil {
		return m.Dial(ctx, "tcp", addr)
	}
	return new(net.Dialer).DialContext(ctx, "tcp", addr)
}
