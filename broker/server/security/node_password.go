package security

// This file has the password with which nodes log in to each other. It can be rotated without downtime: while
// the JAAS entries have the old password as previous_password besides the new one, a node accepts either, and
// tries the other after a failed login.

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/sasl"
)

// previousPasswordOption is the JAAS option that holds the nodes' old password during a rotation.
const previousPasswordOption = "previous_password"

const rotationAdvice = "to change the nodes' password, keep the old one as " + previousPasswordOption + " until all have the new one (docs/operations/security.md)"

// nodeLogin is the SASL mechanism, user name and passwords in a node's own JAAS entry. With OAUTHBEARER or GSSAPI it
// has no user and no passwords.
type nodeLogin struct {
	mechanism, user string
	passwords       []string // the current one, then the previous one if there is one
}

func (l nodeLogin) passwordsOf(user string) []string {
	if user != l.user {
		return nil
	}
	return l.passwords
}

// nodeCredentials logs in to other nodes, and remembers which password to try next on each.
type nodeCredentials struct {
	login      nodeLogin
	mechanisms []sasl.Mechanism // one for each of login.passwords, or a single one without passwords

	mu            sync.Mutex
	nextMechanism map[string]int // by remote address, the index in mechanisms for the next login; 0 if absent
}

// maxRotatingPeers bounds nodeCredentials.nextMechanism.
const maxRotatingPeers = 4096

// newNodeCredentials reads the node's login from its JAAS entry. mechanismKey is the setting that selected
// s.mechanism, for error messages.
func newNodeCredentials(s settings, mechanismKey string, log *slog.Logger) (*nodeCredentials, error) {
	current, self, err := newClientMechanism(s, mechanismKey, log)
	if err != nil {
		return nil, err
	}
	c := &nodeCredentials{
		login:         nodeLogin{mechanism: s.mechanism, user: self.user},
		mechanisms:    []sasl.Mechanism{current},
		nextMechanism: map[string]int{},
	}
	if self.user != "" {
		c.login.passwords = []string{self.password}
	}

	options, _ := s.jaasOptions() // parsed above
	// Reject a misspelling of previous_password, which would otherwise be ignored.
	for _, name := range slices.Sorted(maps.Keys(options)) {
		if name != previousPasswordOption && strings.HasPrefix(strings.ToLower(name), "previous") {
			return nil, s.errorf(s.scopedKey("sasl.jaas.config"), "unknown option %s; want %s", name, previousPasswordOption)
		}
	}
	password, rotating := options[previousPasswordOption]
	if !rotating {
		return c, nil
	}
	if self.user == "" || password == "" {
		return nil, s.errorf(s.scopedKey("sasl.jaas.config"), "%s needs PLAIN or SCRAM, and must not be empty", previousPasswordOption)
	}

	// Build a second mechanism with the previous password. sasl.password overrides the JAAS entry.
	s.props = maps.Clone(s.props)
	s.props["sasl.password"] = password
	previous, _, err := newClientMechanism(s, mechanismKey, log)
	c.login.passwords = append(c.login.passwords, password)
	c.mechanisms = append(c.mechanisms, previous)
	log.Warn("the nodes' previous password still admits peers; remove " + previousPasswordOption + " once every node has the new one")
	return c, err
}

// authenticate logs in on a new connection to another node. After any failure with a password, the next
// connection to that address uses the other password, if there is one.
func (c *nodeCredentials) authenticate(ctx context.Context, conn net.Conn, host string) error {
	addr := conn.RemoteAddr().String()
	c.mu.Lock()
	i := c.nextMechanism[addr]
	c.mu.Unlock()
	err := authenticateSASL(ctx, conn, c.mechanisms[i], host)
	if err == nil || c.login.user == "" {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.nextMechanism) == maxRotatingPeers {
		clear(c.nextMechanism)
	}
	c.nextMechanism[addr] = (i + 1) % len(c.mechanisms)
	if errors.Is(err, kerr.SaslAuthenticationFailed) {
		return fmt.Errorf("the peer rejects the password of %s; %s", c.login.user, rotationAdvice)
	}
	if errors.Is(err, io.EOF) {
		return fmt.Errorf("the peer closed the connection during the login of %s; if the nodes' passwords differ, its log says so",
			c.login.user)
	}
	return err
}

// PasswordState is how the password in a node's JAAS entry relates to the cluster's users.
type PasswordState uint8

// The states.
const (
	PasswordNotStored PasswordState = iota // the nodes' user has no SCRAM credential, or uses another mechanism
	PasswordCurrent
	PasswordOutdated
)

// PasswordState compares the password with which this node connects to the SCRAM credential that the metadata
// log has for the same user. The result is PasswordCurrent if they match, and PasswordOutdated if they
// differ.
func (p *Peer) PasswordState() PasswordState {
	if p.credentials == nil {
		return PasswordNotStored
	}
	v, ok := p.Listener.verifiers[p.credentials.login.mechanism].(*scramVerifier)
	if !ok {
		return PasswordNotStored
	}
	stored, ok := v.store.Lookup(v.mechanism, v.node.user)
	if !ok {
		return PasswordNotStored
	}
	// own[0] is the node's current password, hashed with the salt of the stored credential.
	if own := v.nodeCredentials(stored); len(own) > 0 && slices.Equal(own[0].StoredKey, stored.StoredKey) {
		return PasswordCurrent
	}
	return PasswordOutdated
}
