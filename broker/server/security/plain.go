package security

import (
	"crypto/sha256"
	"crypto/subtle"
	"errors"
	"log/slog"
	"slices"
	"strings"
)

// plainVerifier is the server side of SASL/PLAIN.
//
// On the peer listener it also verifies the cluster's other nodes. They log in as one user, the nodes' user, whose
// name and password are in each node's own JAAS entry. While that password is being rotated, the entry has the
// previous one too, and both are accepted. node.passwords[0] is the current one.
//
// Source: RFC 4616.
type plainVerifier struct {
	users map[string]string // passwords by user name
	node  nodeLogin         // the nodes' own user and passwords, on the peer listener; otherwise zero
}

// newPlainVerifier takes the users from the JAAS options of the form user_NAME="password".
func newPlainVerifier(s settings, options Properties, node nodeLogin, log *slog.Logger) (*plainVerifier, error) {
	v := &plainVerifier{users: map[string]string{}, node: node}
	// The nodes' user is an ordinary user too if nodes log in by PLAIN. With SCRAM, that user's current
	// password is in the metadata log instead.
	if node.mechanism == plainMechanism {
		v.users[node.user] = node.passwords[0]
	}
	for option, password := range options {
		if user, ok := strings.CutPrefix(option, "user_"); ok {
			v.users[user] = password
		}
	}
	if password, ok := v.users[node.user]; ok && node.user != "" && password != node.passwords[0] {
		log.Warn("the JAAS options password and user_" + node.user + " differ, and both admit peers; change them together")
	}
	if len(v.users) == 0 && node.user == "" {
		return nil, s.errorf(s.scopedKey("sasl.jaas.config"),
			`PLAIN needs users, as in: %s required user_alice="password";`, moduleClass(plainMechanism))
	}
	return v, nil
}

// verifyPassword accepts the user's password in v.users. For the nodes' user it also accepts the passwords in
// the node's own JAAS entry, but marks such a login with usedNodePassword, so that it is valid only for a node.
func (v *plainVerifier) verifyPassword(user, password string) (Identity, error) {
	// Digests compare in a time that does not depend on the passwords' lengths.
	got := sha256.Sum256([]byte(password))
	matches := func(candidate string) bool {
		want := sha256.Sum256([]byte(candidate))
		return subtle.ConstantTimeCompare(want[:], got[:]) == 1 && password != ""
	}
	want, exists := v.users[user]
	// For an unknown user, want is empty and matches nothing.
	isCurrent := matches(want)
	if !isCurrent && !slices.ContainsFunc(v.node.passwordsOf(user), matches) {
		return Identity{}, failedLogin(user, exists, ErrCredentials)
	}
	id, err := newIdentity(user, "")
	id.usedNodePassword = !isCurrent
	return id, err
}

// begin returns the handler of one login, which in PLAIN is a single message.
func (v *plainVerifier) begin() Exchange {
	return func(message []byte) ([]byte, Identity, error) {
		// The message is the authorization id, the user name and the password, separated by NUL.
		fields := strings.SplitN(string(message), "\x00", 4)
		if len(fields) != 3 {
			return nil, Identity{}, errors.New("malformed message")
		}
		authorizationID := fields[0]
		user := fields[1]
		password := fields[2]
		id, err := v.verifyPassword(user, password)
		if err == nil {
			_, err = newIdentity(user, authorizationID) // checks the authorization id
		}
		return nil, id, err
	}
}
