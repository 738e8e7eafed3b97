package security

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha3"
	"fmt"
	"slices"
	"sync"

	"github.com/xdg-go/scram"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

// This file verifies SCRAM logins. A login is checked against up to three kinds of credential:
//   - The stored credential is the user's entry in the metadata log.
//   - A decoy takes its place if there is none. No password matches a decoy, but the exchange looks the same
//     as with a wrong password, so it does not reveal which users exist.
//   - On the peer listener, the user as whom nodes log in may also use the node's own passwords, those in its
//     JAAS entry. Nodes need them because they must connect before they can read the metadata log.
//
// SCRAM sends the client one salt, so the node's own passwords are hashed with the salt of the stored
// credential or the decoy.

const (
	scramIterations = 4096
	scramSaltBytes  = 24
)

// SCRAMCredential is what the cluster stores of a password.
type SCRAMCredential struct {
	Salt, StoredKey, ServerKey []byte
	Iterations                 int
}

// SCRAMStore is the cluster's credentials. It is used concurrently.
type SCRAMStore interface {
	Lookup(mechanism, user string) (SCRAMCredential, bool)
	// Decoy returns what is needed to invent credentials for unknown users: a secret that
	// is the same on all nodes, and any real credential to resemble.
	Decoy(mechanism string) (secret []byte, sample SCRAMCredential)
}

// scramVerifier is the server side of one SCRAM mechanism. Like Kafka, it does not
// normalize names or passwords.
//
// Source: RFC 5802, KIP-84.
type scramVerifier struct {
	mechanism string
	hash      scram.HashGeneratorFcn
	store     SCRAMStore
	tokens    TokenStore  // may be nil
	caughtUp  func() bool // reports whether store is up to date; nil means always
	// node has the nodes' user and this node's own passwords: the current one and, during a rotation, the
	// previous one. It is zero except on the peer listener.
	node nodeLogin

	mu      sync.Mutex
	derived []SCRAMCredential // caches the result of nodeCredentials for the latest salt
}

func newSCRAMVerifier(mechanism string, node nodeLogin, o Options) *scramVerifier {
	v := &scramVerifier{mechanism: mechanism, hash: scram.SHA256, store: o.SCRAM, tokens: o.Tokens, caughtUp: o.CaughtUp, node: node}
	if mechanism == scram512Mechanism {
		v.hash = scram.SHA512
	}
	return v
}

// derive computes the credential of a password (RFC 5802, section 3).
func (v *scramVerifier) derive(password string, salt []byte, iterations int) (SCRAMCredential, error) {
	storedKeyHash := v.hash()
	salted, err := pbkdf2.Key(v.hash, password, salt, iterations, storedKeyHash.Size())
	key := func(label string) []byte {
		mac := hmac.New(v.hash, salted)
		mac.Write([]byte(label))
		return mac.Sum(nil)
	}
	storedKeyHash.Write(key("Client Key"))
	return SCRAMCredential{
		Salt:       salt,
		StoredKey:  storedKeyHash.Sum(nil),
		ServerKey:  key("Server Key"),
		Iterations: iterations,
	}, err
}

// decoy invents a credential for an unknown user. It has no keys, and the same salt at every attempt, as a
// real one would.
func (v *scramVerifier) decoy(user string) SCRAMCredential {
	secret, sample := v.store.Decoy(v.mechanism)
	salt := sha3.SumSHAKE256(slices.Concat(secret, []byte(v.mechanism+user)), cmp.Or(len(sample.Salt), scramSaltBytes))
	// Kafka's tools generate salts from these characters. If a real salt has that form, so must the decoy's.
	const base36 = "0123456789abcdefghijklmnopqrstuvwxyz"
	if len(sample.Salt) > 0 && len(bytes.Trim(sample.Salt, base36)) == 0 {
		for i, b := range salt {
			salt[i] = base36[int(b)%len(base36)]
		}
	}
	return SCRAMCredential{Salt: salt, Iterations: cmp.Or(sample.Iterations, scramIterations)}
}

// nodeCredentials returns a credential for each of the node's own passwords, with the salt and the iteration
// count of template.
func (v *scramVerifier) nodeCredentials(template SCRAMCredential) []SCRAMCredential {
	v.mu.Lock()
	defer v.mu.Unlock()
	if len(v.derived) == 0 || !bytes.Equal(v.derived[0].Salt, template.Salt) || v.derived[0].Iterations != template.Iterations {
		v.derived = nil
		for _, password := range v.node.passwords {
			if c, err := v.derive(password, template.Salt, template.Iterations); err == nil {
				v.derived = append(v.derived, c)
			}
		}
	}
	return v.derived
}

// scramUser is a snapshot of the credentials that a user may log in with. exists is false if there is only a
// decoy. staleMetadata means that the node had not caught up with the metadata log, so the stored credential
// may be out of date.
type scramUser struct {
	name                  string
	exists, staleMetadata bool
	// credentials share their salt. The first is the stored one or a decoy, and any others
	// are the node's own passwords.
	credentials []SCRAMCredential
}

// lookUpUser returns the credentials of the named user. It computes a decoy even for a known user, so that both
// cases take about the same time.
func (v *scramVerifier) lookUpUser(name string) scramUser {
	// Test caughtUp before reading the store, or an old credential could be taken for a current one.
	u := scramUser{name: name, staleMetadata: v.caughtUp != nil && !v.caughtUp()}
	first := v.decoy(name)
	if stored, ok := v.store.Lookup(v.mechanism, name); ok {
		first = stored
		u.exists = true
	}
	u.credentials = []SCRAMCredential{first}
	if len(v.node.passwordsOf(name)) > 0 {
		u.credentials = append(u.credentials, v.nodeCredentials(first)...)
		u.exists = true
	}
	return u
}

// authenticate returns the result of a login. matches reports whether the client has proved that
// it knows the password of u.credentials[i].
func (u *scramUser) authenticate(authorizationID string, matches func(i int) bool) (Identity, error) {
	storedMatches := matches(0)
	nodePasswordMatches := false
	for i := 1; i < len(u.credentials) && !nodePasswordMatches; i++ {
		nodePasswordMatches = matches(i)
	}
	if !storedMatches && !nodePasswordMatches {
		err := ErrCredentials
		if u.staleMetadata { // the password may be in a record that the node has not read, so the client must retry
			err = gate.ErrStarting
		}
		if u.staleMetadata && len(u.credentials) > 1 {
			err = fmt.Errorf("%w, and the password is not the one in its JAAS entry; %s", err, rotationAdvice)
		}
		return Identity{}, failedLogin(u.name, u.exists, err)
	}
	id, err := newIdentity(u.name, authorizationID)
	// A login with one of the node's own passwords is valid only for a node (usedNodePassword), unless the stored
	// credential matches too and is known to be current.
	id.staleMetadata = u.staleMetadata
	id.usedNodePassword = nodePasswordMatches && (u.staleMetadata || !storedMatches)
	return id, err
}

func (v *scramVerifier) verifyPassword(user, password string) (Identity, error) {
	u := v.lookUpUser(user)
	got, err := v.derive(password, u.credentials[0].Salt, u.credentials[0].Iterations)
	return u.authenticate("", func(i int) bool { return err == nil && hmac.Equal(got.StoredKey, u.credentials[i].StoredKey) })
}

func (v *scramVerifier) begin() Exchange {
	e := &scramExchange{verifier: v, nonce: rand.Text()}
	return e.step
}

// scramExchange is one login. It takes two messages: client-first, which names the user, and client-final, which has
// the proof. The library checks one credential per conversation, so the exchange runs one conversation for
// each of the user's credentials. They share the salt and the nonce, so they send the same challenge and
// differ only in the proof that they accept.
type scramExchange struct {
	verifier      *scramVerifier
	nonce         string
	user          scramUser
	isToken       bool                        // user is a delegation token
	conversations []*scram.ServerConversation // in the order of user.credentials; nil before the first message
}

func (e *scramExchange) step(message []byte) ([]byte, Identity, error) {
	if e.conversations == nil {
		challenge, err := e.handleClientFirst(string(message))
		return challenge, Identity{}, err
	}
	return e.handleClientFinal(string(message))
}

// handleClientFirst opens the conversations and returns their challenge.
func (e *scramExchange) handleClientFirst(message string) ([]byte, error) {
	e.isToken = asksForToken(message)
	challenge, err := e.openConversation(0, message)
	for i := 1; i < len(e.user.credentials) && err == nil; i++ {
		challenge, err = e.openConversation(i, message)
	}
	if err != nil {
		return nil, ErrCredentials // the library's errors quote the message
	}
	return []byte(challenge), nil
}

// openConversation starts conversation i with the client-first message, and returns the challenge. Conversation 0
// also sets e.user, once the library has parsed the name.
func (e *scramExchange) openConversation(i int, clientFirst string) (string, error) {
	lookUp := func(name string) (_ scram.StoredCredentials, err error) {
		if e.isToken {
			e.user, err = e.verifier.tokenUser(name)
		} else if i == 0 {
			e.user = e.verifier.lookUpUser(name)
		}
		c := e.user.credentials[i]
		factors := scram.KeyFactors{Salt: string(c.Salt), Iters: c.Iterations}
		return scram.StoredCredentials{KeyFactors: factors, StoredKey: c.StoredKey, ServerKey: c.ServerKey}, err
	}
	server, _ := e.verifier.hash.NewServer(lookUp) // never fails
	conversation := server.WithNonceGenerator(func() string { return e.nonce }).NewConversation()
	e.conversations = append(e.conversations, conversation)
	return conversation.Step(clientFirst)
}

// handleClientFinal checks the client's proof. The response comes from a conversation that accepts it.
func (e *scramExchange) handleClientFinal(message string) ([]byte, Identity, error) {
	var response string
	acceptsProof := func(i int) bool {
		final, err := e.conversations[i].Step(message)
		if err != nil || !e.conversations[i].Valid() {
			return false
		}
		response = final
		return true
	}
	if e.isToken {
		id, err := e.verifier.tokenIdentity(e.user.name, e.conversations[0].AuthzID(), acceptsProof(0))
		return []byte(response), id, err
	}
	id, err := e.user.authenticate(e.conversations[0].AuthzID(), acceptsProof)
	return []byte(response), id, err
}
