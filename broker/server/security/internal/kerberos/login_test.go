package kerberos

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jcmturner/gofork/encoding/asn1"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

var (
	alice      = Principal{[]string{"alice"}, "R"}
	service    = Principal{[]string{"kafka", "host"}, "R"}
	serviceKey = newKey(aesTypes[0], 'k')
	discard    = slog.New(slog.DiscardHandler)
)

func newKey(id int32, fill byte) types.EncryptionKey {
	size := 16
	if id == etypeID.AES256_CTS_HMAC_SHA1_96 || id == etypeID.AES256_CTS_HMAC_SHA384_192 {
		size = 32
	}
	return types.EncryptionKey{KeyType: id, KeyValue: bytes.Repeat([]byte{fill}, size)}
}

// keytabFile returns a keytab of service.
func keytabFile(keys ...types.EncryptionKey) []byte {
	file := []byte{5, 2}
	for i, key := range keys {
		entry := append([]byte("\x00\x02\x00\x01R\x00\x05kafka\x00\x04hosttypetime"), byte(i+1), 0, byte(key.KeyType))
		file = kbin.AppendBytes(file, kbin.AppendString(entry, string(key.KeyValue)))
	}
	return file
}

func content(file []byte) func() ([]byte, error) { return func() ([]byte, error) { return file, nil } }

func newAcceptor(key types.EncryptionKey) Acceptor {
	return Acceptor{Keytab: must(NewKeytab(service, content(keytabFile(key)), discard)), Replays: new(ReplayCache)}
}

// mint returns alice's ticket for an hour from start, as a KDC would.
func mint(key types.EncryptionKey, start time.Time) credential {
	c := credential{client: alice, key: newKey(key.KeyType, 's'), expires: start.Add(time.Hour).UTC()}
	part := messages.EncTicketPart{Flags: types.NewKrbFlags(), Key: c.key, CRealm: "R", CName: alice.name(), AuthTime: start.UTC(), EndTime: c.expires}
	plain := must(asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, Tag: 3, IsCompound: true, Bytes: must(asn1.Marshal(part))}))
	c.ticket = messages.Ticket{TktVNO: 5, Realm: "R", SName: service.name(), EncPart: must(crypto.GetEncryptedData(plain, key, keyusage.KDC_REP_TICKET, 1))}
	return c
}

func begin(c credential) (*session, []byte) {
	s := &session{credential: c, confirm: func() {}}
	return s, must(s.request())
}

func converse(a *Acceptor, s sasl.Session, message []byte) error {
	for {
		challenge, done, err := a.Step(message)
		if done || err != nil {
			return err
		}
		if _, message, err = s.Challenge(challenge); err != nil {
			return err
		}
	}
}

func logIn(a Acceptor, c credential) error {
	s, token := begin(c)
	return converse(&a, s, token)
}

func wantError(t *testing.T, err error, text string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(err), text) {
		t.Errorf("got the error %v, want %q", err, text)
	}
}

func TestEachEncryptionType(t *testing.T) {
	for _, id := range aesTypes {
		key := newKey(id, 'k')
		if err := logIn(newAcceptor(key), mint(key, time.Now())); err != nil {
			t.Errorf("type %d: %v", id, err)
		}
	}
}

func TestBadTickets(t *testing.T) {
	for want, spoil := range map[string]func(*credential){
		"expired":                    func(c *credential) { *c = mint(serviceKey, time.Now().Add(-2*time.Hour)) },
		"not valid yet":              func(c *credential) { *c = mint(serviceKey, time.Now().Add(time.Hour)) },
		"RC4":                        func(c *credential) { *c = mint(newKey(etypeID.RC4_HMAC, 'k'), time.Now()) },
		"ticket: no key decrypts":    func(c *credential) { *c = mint(newKey(aesTypes[0], 'x'), time.Now()) },
		"authenticator: no key":      func(c *credential) { c.key = serviceKey },
		"another client":             func(c *credential) { c.client.Realm = "OTHER" },
		"ticket: malformed":          func(c *credential) { c.ticket.EncPart.Cipher = []byte{1} },
		`is for "kafka/127.0.0.1@R"`: func(c *credential) { c.ticket.SName.NameString = []string{"kafka", "127.0.0.1"} },
	} {
		c := mint(serviceKey, time.Now())
		spoil(&c)
		err := logIn(newAcceptor(serviceKey), c)
		wantError(t, err, want)
		if retriable := errors.Is(err, gate.ErrUnavailable); retriable != (want == "not valid yet") {
			t.Errorf("%s: retriable is %t", want, retriable)
		}
	}
}

func TestReplayFailsAtAnyTime(t *testing.T) {
	a := newAcceptor(serviceKey)
	s, token := begin(mint(serviceKey, time.Now().Add(-30*time.Minute)))
	made := s.auth.CTime.Truncate(time.Second)
	must(0, a.Replays.add("bob", nil, made.Add(-replayWindow))) // the window ends during the token's life
	must(a.accept(token, made.Add(-maxClockSkew)))
	for age := -maxClockSkew; age <= maxClockSkew; age += time.Minute {
		if _, err := a.accept(token, made.Add(age)); !errors.Is(err, gate.ErrUnavailable) {
			t.Errorf("at the age of %v: got %v, want a retriable error", age, err)
		}
	}
	_, err := a.accept(token, made.Add(maxClockSkew+time.Second))
	wantError(t, err, "the client's clock")
}

func TestOnePrincipalCannotFillTheReplayCache(t *testing.T) {
	c, now := new(ReplayCache), time.Now()
	for i := range uint32(maxLoginsPerPrincipal) {
		must(0, c.add("alice", binary.BigEndian.AppendUint32(nil, i), now))
	}
	wantError(t, c.add("alice", []byte("a"), now), "too many")
	if err := c.add("bob", []byte("b"), now); err != nil {
		t.Errorf("another principal: %v", err)
	}
	if err := c.add("alice", []byte("a"), now.Add(2*replayWindow)); err != nil {
		t.Errorf("a later window: %v", err)
	}
}

func TestReplyOfAnotherLoginIsRejected(t *testing.T) {
	s, _ := begin(mint(serviceKey, time.Now()))
	_, _, err := s.Challenge(must(encodeReply(messages.EncAPRepPart{CTime: s.auth.CTime, Cusec: s.auth.Cusec + 1}, s.key)))
	wantError(t, err, "another login")
}

func TestWrapTokens(t *testing.T) {
	token := must(signLayer(serviceKey, fromInitiator, 0, "alice@R"))
	wantError(t, verifyLayer(serviceKey, fromAcceptor, token), "malformed")
	wantError(t, verifyLayer(newKey(aesTypes[0], 'x'), fromInitiator, token), "invalid checksum")
	rotated := slices.Concat(token[:7], []byte{12}, token[8:16], token[len(token)-12:], token[16:len(token)-12])
	if err := verifyLayer(serviceKey, fromInitiator, rotated); err != nil {
		t.Errorf("a rotated token: %v", err)
	}
}

func TestKeytabRotation(t *testing.T) {
	next, file := newKey(aesTypes[0], 'n'), keytabFile(serviceKey)
	var log strings.Builder
	read := func() ([]byte, error) { return file, nil }
	a := Acceptor{Keytab: must(NewKeytab(service, read, slog.New(slog.NewTextHandler(&log, nil)))), Replays: new(ReplayCache)}
	both := keytabFile(serviceKey, next)
	for i, step := range []struct {
		file []byte
		want [2]bool // whether the old key and the next are accepted
	}{{file, [2]bool{true, false}}, {both, [2]bool{true, true}}, {both[:len(both)-1], [2]bool{true, true}}, {keytabFile(next), [2]bool{false, true}}} {
		file = step.file
		if got := [2]bool{logIn(a, mint(serviceKey, time.Now())) == nil, logIn(a, mint(next, time.Now())) == nil}; got != step.want {
			t.Errorf("step %d: accepted %v, want %v", i, got, step.want)
		}
	}
	if n := strings.Count(log.String(), "cannot reload"); n != 1 {
		t.Errorf("the truncated file was logged %d times", n)
	}
	if strings.Contains(log.String(), string(serviceKey.KeyValue)) {
		t.Error("the log has a key")
	}
}

func TestInitiatorKeepsAndReplacesTickets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		key := serviceKey
		var kdcErr error
		in := &initiator{hosts: map[string]*hostTicket{}, fetch: func(context.Context, string) (credential, error) {
			time.Sleep(time.Millisecond)
			return mint(key, time.Now()), kdcErr
		}}
		logInAfter := func(d time.Duration) error {
			time.Sleep(d)
			defer synctest.Wait()
			defer time.Sleep(time.Second) // for a fetch in the background
			s, token, err := in.Authenticate(t.Context(), "host:9092")
			if err != nil {
				return err
			}
			return converse(new(newAcceptor(key)), s, token)
		}
		must(0, logInAfter(0))
		kdcErr = errors.New("the KDC is down")
		if err := logInAfter(50 * time.Minute); err != nil {
			t.Errorf("with a valid ticket and no KDC: %v", err)
		}
		wantError(t, logInAfter(time.Hour), "the KDC is down")
		kdcErr = nil
		must(0, logInAfter(time.Second))
		key = newKey(aesTypes[0], 'n')
		for range 2 { // the second starts the fetch
			wantError(t, logInAfter(time.Second), "no key decrypts")
		}
		if err := logInAfter(0); err != nil {
			t.Errorf("after the host has dropped its key: %v", err)
		}
	})
}

// FuzzTokens gives each side, in each of its states, a token from a party without the keys.
func FuzzTokens(f *testing.F) {
	other := newKey(aesTypes[0], 'x')
	_, request := begin(mint(other, time.Now()))
	f.Add(request)
	f.Add(must(encodeReply(messages.EncAPRepPart{CTime: time.Now().UTC()}, other)))
	f.Add(must(signLayer(other, fromInitiator, 0, "")))
	f.Add(must(signLayer(other, fromAcceptor, 0, "")))
	f.Fuzz(func(t *testing.T, token []byte) {
		for _, state := range []acceptorState{awaitsTicket, awaitsLayer} {
			a := newAcceptor(serviceKey)
			a.awaits, a.key = state, serviceKey
			if _, _, err := a.Step(token); err == nil {
				t.Errorf("the acceptor took it in state %d", state)
			}
			s := session{credential: credential{key: serviceKey}, replied: state == awaitsLayer}
			if _, _, err := s.Challenge(token); err == nil {
				t.Errorf("the initiator took it in state %d", state)
			}
		}
	})
}

// FuzzAuthenticator has the owner of a valid ticket encrypt any bytes.
func FuzzAuthenticator(f *testing.F) {
	c := mint(serviceKey, time.Now())
	s, _ := begin(c)
	f.Add(must(s.auth.Marshal()))
	f.Fuzz(func(t *testing.T, plain []byte) {
		req := must(messages.NewAPReq(c.ticket, c.key, s.auth))
		req.EncryptedAuthenticator = must(crypto.GetEncryptedData(plain, c.key, keyusage.AP_REQ_AUTHENTICATOR, 0))
		a := newAcceptor(serviceKey)
		if _, done, _ := a.Step(must(encodeToken(requestHeader, must(req.Marshal())))); done {
			t.Error("logged in with one message")
		}
		if a.Client.String() != alice.String() {
			t.Errorf("the client is %s", a.Client)
		}
	})
}
