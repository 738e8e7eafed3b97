//go:build outages && linux

package outages

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"syscall"
	"time"
)

// role is what the victim does for the clients. It is a follower of their other partitions in any case.
type role int

const (
	leaderAndCoordinator role = iota
	leaderOnly                // of one partition of each topic
	coordinatorOnly           // of all groups and transactions
)

type fault struct {
	name          string
	role          role
	fileSystem    string         // ext4 if empty
	inject        func(*testbed) // nil for the control
	repair        func(*testbed) // if healing the network and starting the victim is not enough
	cause         string         // a regular expression for the finding of health that names the cause
	extraHold     time.Duration  // beyond -hold
	clientSetting string         // as for -set
}

func (f fault) String() string { return f.name }

const (
	unresponsive = `does not respond|cannot reach`
	noConnection = `cannot (reach|connect)`
	lookupFails  = `lookup|name server|DNS`
	diskHangs    = `stopped completing writes|disk-stalled`
)

var faults = []fault{
	{name: "healthy"},
	{name: "restarted", inject: restart, cause: `.`},
	{name: "stopped", inject: stop, cause: `.`},
	{name: "stopped-renamed", inject: stop, cause: `.`, clientSetting: "librdkafka:client.software.name=other"},
	{name: "killed", inject: kill, cause: `is not running`},
	{name: "full-crash", inject: crashAll, repair: startLateNode, cause: `.`, extraHold: time.Minute}, // for pawl.recovery.wait.ms
	{name: "second-restarted", inject: restartBesideDeadNode(stop), repair: startBystander, cause: `.`, extraHold: time.Minute},
	{name: "second-killed", inject: restartBesideDeadNode(kill), repair: startBystander, cause: `.`, extraHold: time.Minute},
	{name: "silent", inject: silence, cause: unresponsive},
	{name: "paused", inject: pause, repair: resume, cause: unresponsive},
	{name: "leader-peers", role: leaderOnly, inject: cutFromPeers, cause: unresponsive},
	{name: "leader-controller", role: leaderOnly, inject: cutFromController, cause: unresponsive},
	{name: "leader-clients", role: leaderOnly, inject: cutFromClients, cause: `advertised address`},
	{name: "coordinator-peers", role: coordinatorOnly, inject: cutFromPeers, cause: unresponsive},
	{name: "coordinator-controller", role: coordinatorOnly, inject: cutFromController, cause: unresponsive},
	{name: "coordinator-clients", role: coordinatorOnly, inject: cutFromClients, cause: `advertised address`},
	{name: "link", inject: cutFromBystander, cause: noConnection + `|node-unreachable`},
	{name: "mtu", inject: dropLargePackets, cause: `MTU`},
	{name: "dns-first", inject: cutNameServers(firstNameServer), cause: lookupFails},
	{name: "dns-both", inject: cutNameServers(firstNameServer, secondNameServer), cause: lookupFails},
	{name: "hung-ext4", inject: freezeDisk, repair: thawDisk, cause: diskHangs},
	{name: "hung-xfs", fileSystem: "xfs", inject: freezeDisk, repair: thawDisk, cause: diskHangs},
	{name: "full-ext4", inject: fillDisk, repair: freeDisk, cause: `disk-full|no space`},
	{name: "full-xfs", fileSystem: "xfs", inject: fillDisk, repair: freeDisk, cause: `disk-full|no space`},
}

func kill(b *testbed)              { b.node(b.victim).Kill() }
func pause(b *testbed)             { must(b.t, b.node(b.victim).Signal(syscall.SIGSTOP)) }
func resume(b *testbed)            { must(b.t, b.node(b.victim).Signal(syscall.SIGCONT)) }
func silence(b *testbed)           { cut(b.t, b.victim, b.controller, b.bystander, clientHost, testHost) }
func cutFromPeers(b *testbed)      { cut(b.t, b.victim, b.controller, b.bystander) }
func cutFromController(b *testbed) { cut(b.t, b.victim, b.controller) }
func cutFromBystander(b *testbed)  { cut(b.t, b.victim, b.bystander) }
func cutFromClients(b *testbed)    { cut(b.t, b.victim, clientHost) }
func dropLargePackets(b *testbed)  { dropAbove(b.t, 1400, b.victim, b.controller, b.bystander) }
func startLateNode(b *testbed)     { must(b.t, b.node(b.controller).Start()) }
func startBystander(b *testbed)    { must(b.t, b.node(b.bystander).Start()) }
func freezeDisk(b *testbed)        { b.journalDisk(b.victim).freeze(b.t) }
func thawDisk(b *testbed)          { b.journalDisk(b.victim).thaw(b.t) }
func fillDisk(b *testbed)          { b.journalDisk(b.victim).fill(b.t) }
func freeDisk(b *testbed)          { must(b.t, os.Remove(b.journalDisk(b.victim).ballast())) }

func stop(b *testbed) {
	victim := b.node(b.victim)
	must(b.t, victim.Signal(syscall.SIGTERM))
	err := victim.Wait()
	const stoppedJVM = 128 + int(syscall.SIGTERM) // the exit code of Kafka's clean shutdown
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && b.system == kafka && exit.ExitCode() == stoppedJVM {
		return
	}
	must(b.t, err)
}

func restart(b *testbed) {
	stop(b)
	must(b.t, b.node(b.victim).Start())
}

// restartBesideDeadNode kills the bystander, and restarts the victim once either system has had the time to fence that.
func restartBesideDeadNode(end func(*testbed)) func(*testbed) {
	return func(b *testbed) {
		b.node(b.bystander).Kill()
		time.Sleep(20 * time.Second)
		end(b)
		must(b.t, b.node(b.victim).Start())
	}
}

// crashAll kills all nodes, and starts two of them. As after a crash under load, each of the two has uncommitted records
// that the other lacks.
func crashAll(b *testbed) {
	cutFromBystander(b)
	time.Sleep(2 * pace)
	for _, n := range b.Nodes {
		n.Kill()
	}
	healNetwork(b.t)
	must(b.t, b.node(b.victim).Start())
	must(b.t, b.node(b.bystander).Start())
}

// cutNameServers also makes two nodes reconnect, since open connections need no names.
func cutNameServers(servers ...host) func(*testbed) {
	return func(b *testbed) {
		for _, server := range servers {
			cut(b.t, server, nodeHosts...)
		}
		resetConnections(b.t, b.victim, b.bystander)
	}
}

func (f fault) heal(b *testbed) {
	healNetwork(b.t)
	if f.repair != nil {
		f.repair(b)
	}
	if victim := b.node(b.victim); f.inject != nil && !victim.Running() {
		fmt.Println("restarting the victim, which has exited")
		must(b.t, victim.Start())
	}
}
