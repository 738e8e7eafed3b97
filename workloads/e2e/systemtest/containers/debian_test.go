//go:build containers && linux

package containers

import (
	"fmt"
	"strings"
	"testing"
)

// debianHost is a container that runs systemd, and has the package with the unit and the binary under test.
type debianHost struct{ *container }

func newDebianHost(t *testing.T) debianHost {
	long(t)
	h := debianHost{newContainer(t)}
	// With SYS_ADMIN, systemd applies the unit's sandbox.
	h.launch("--systemd=always", "--cap-add=SYS_ADMIN", "--volume="+repository+"/bin/pawl.deb:/pawl.deb:ro", "--volume="+pawl+":/pawl:ro",
		"--volume="+source+"/deploy/debian/pawl.service:/etc/systemd/system/pawl.service:ro", "localhost/debian", "/lib/systemd/systemd")
	awaitSuccess(t, h.exec("systemctl", "is-active", "multi-user.target")...)
	h.install()
	h.configure("listeners=PLAINTEXT://" + h.addr())
	return h
}

func (h debianHost) sh(script string) string {
	h.t.Helper()
	return run(h.t, h.exec("timeout", "180", "bash", "-ec", script)...)
}

func (h debianHost) install() { h.sh("dpkg --install /pawl.deb; install /pawl /usr/bin/pawl") }

func (h debianHost) configure(settings ...string) {
	h.sh("echo '" + strings.Join(settings, "\n") + "' >>/etc/pawl/server.properties")
}

func (h debianHost) property(name string) string {
	return h.sh("systemctl show pawl --value --property " + name)
}

func TestDebianPackage(t *testing.T) {
	h := newDebianHost(t)
	if out := h.sh("systemd-analyze verify /usr/lib/systemd/system/pawl.service"); strings.Contains(out, "pawl") {
		t.Errorf("systemd-analyze: %s", out)
	}
	h.sh(`source /usr/share/bash-completion/completions/pawl; complete -p pawl
		grep -q '^#compdef pawl' /usr/share/zsh/vendor-completions/_pawl
		grep -q '^complete -c pawl' /usr/share/fish/vendor_completions.d/pawl.fish`)
	wantContains(t, h.sh("stat --format='%a %G' /etc/pawl"), "750 pawl")

	h.sh("systemctl enable --now pawl; exec 3</dev/tcp/" + h.ip + "/9092")
	produce(t, h.addr())
	h.sh("grep ' /etc ro,' /proc/" + h.property("MainPID") + "/mountinfo")

	h.sh("systemctl kill --signal KILL pawl")
	awaitSuccess(t, h.exec("sh", "-ec", "systemctl show pawl | grep NRestarts=1; systemctl is-active pawl")...)
	consume(t, h.addr())

	h.install() // an upgrade keeps the configuration, which has the address
	h.sh("systemctl restart pawl")
	consume(t, h.addr())

	h.sh("dpkg --purge pawl; test ! -e /usr/bin/pawl; test ! -e /etc/pawl/server.properties; test -e /var/lib/pawl/meta.properties")
	wantContains(t, h.property("ActiveState"), "inactive")
}

func TestDebianUnitSurvivesHangup(t *testing.T) {
	h := newDebianHost(t)
	h.sh("systemctl start pawl")
	produce(t, h.addr())
	before := h.property("MainPID")
	h.sh("systemctl kill --signal HUP pawl")
	awaitSuccess(t, h.exec("sh", "-c", "journalctl --unit pawl | grep 'ignoring SIGHUP' || ! systemctl is-active pawl")...)
	if after := h.property("MainPID"); after != before {
		t.Fatalf("the process was %s, and is %s", before, after)
	}
	consume(t, h.addr())
}

func TestDebianUnitReportsInvalidConfiguration(t *testing.T) {
	h := newDebianHost(t)
	h.configure("num.partitions=many")
	wantFailure(t, "pawl.service failed", h.exec("systemctl", "start", "pawl")...)
	wantContains(t, h.property("ActiveState"), "failed")
}

// The first node lacks the cluster id when it starts, and the second lacks a quorum.
func TestDebianUnitsStartInTurn(t *testing.T) {
	hosts := []debianHost{newDebianHost(t), newDebianHost(t), newDebianHost(t)}
	hosts[0].configure("process.roles=broker", "controller.quorum.bootstrap.servers="+hosts[1].ip+":9093")
	for _, h := range hosts[1:] {
		h.configure(fmt.Sprintf("controller.quorum.voters=1@%s:9093,2@%s:9093", hosts[1].ip, hosts[2].ip))
	}
	for id, h := range hosts {
		h.configure(fmt.Sprint("node.id=", id))
		h.sh("systemctl start pawl")
		if id < 2 {
			wantContains(t, h.property("StatusText"), "waiting")
		}
	}
	for _, h := range hosts {
		awaitSuccess(t, h.exec("sh", "-c", "systemctl show pawl | grep StatusText=joined")...)
	}
	produce(t, hosts[0].addr())
}
