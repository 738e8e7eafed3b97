package kerberos

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync"
	"time"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/sasl"
)

// Mechanism is the name in SASL.
const Mechanism = "GSSAPI"

const (
	fetchTimeout  = 30 * time.Second
	fetchInterval = time.Second // the least time between two fetches of one host's ticket
	maxHosts      = 4096
)

// credential is a ticket with what its owner needs to use it.
type credential struct {
	client  Principal
	ticket  messages.Ticket
	key     types.EncryptionKey
	expires time.Time
}

// initiator keeps a ticket for each host. It replaces tickets in the background, so that a login waits for the KDC only
// if it has no valid one.
type initiator struct {
	fetch func(ctx context.Context, host string) (credential, error)

	mu    sync.Mutex // also guards the values of hosts
	hosts map[string]*hostTicket
}

type hostTicket struct {
	credential
	refreshAt time.Time
	// unconfirmed means that the latest login has not succeeded, so the host may no longer have the ticket's key.
	unconfirmed bool
	fetching    chan struct{} // closed at the end of the fetch in progress; nil without one
	fetchedAt   time.Time
	fetchErr    error
}

// NewInitiator returns the client side of the mechanism, which logs in to service/HOST and authenticates that server too.
func NewInitiator(cfg Config, login Login, service string) sasl.Mechanism {
	fetch := func(ctx context.Context, host string) (credential, error) {
		c, err := cfg.serviceTicket(ctx, net.DefaultResolver, login, service, host)
		if err != nil { // not wrapped, because the caller would take a network error for the broker's
			return c, fmt.Errorf("no Kerberos ticket for %s/%s: %v", service, host, err)
		}
		return c, nil
	}
	return &initiator{fetch: fetch, hosts: map[string]*hostTicket{}}
}

func (*initiator) Name() string { return Mechanism }

func (in *initiator) Authenticate(ctx context.Context, host string) (sasl.Session, []byte, error) {
	if withoutPort, _, err := net.SplitHostPort(host); err == nil {
		host = withoutPort
	}
	t, pending := in.ticketFor(normalHost(host))
	if pending != nil {
		select {
		case <-pending:
		case <-ctx.Done():
			return nil, nil, fmt.Errorf("waiting for the KDC: %w", ctx.Err())
		}
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if t.fetchErr != nil && time.Now().After(t.expires) {
		return nil, nil, t.fetchErr
	}
	t.unconfirmed = true
	s := &session{credential: t.credential, confirm: func() {
		in.mu.Lock()
		defer in.mu.Unlock()
		t.unconfirmed = false
	}}
	token, err := s.request()
	return s, token, err
}

// ticketFor starts a fetch if one is due. The caller must wait for pending, unless that is nil.
func (in *initiator) ticketFor(host string) (t *hostTicket, pending <-chan struct{}) {
	in.mu.Lock()
	defer in.mu.Unlock()
	if t = in.hosts[host]; t == nil {
		if len(in.hosts) == maxHosts {
			clear(in.hosts)
		}
		t = &hostTicket{}
		in.hosts[host] = t
	}
	now := time.Now()
	isDue := t.unconfirmed || now.After(t.refreshAt)
	if isDue && t.fetching == nil && now.Sub(t.fetchedAt) >= fetchInterval {
		t.fetching = make(chan struct{})
		go in.refresh(t, host)
	}
	if now.Before(t.expires) {
		return t, nil
	}
	return t, t.fetching
}

func (in *initiator) refresh(t *hostTicket, host string) {
	ctx, cancel := context.WithTimeout(context.Background(), fetchTimeout)
	defer cancel()
	fetched, err := in.fetch(ctx, host)
	in.mu.Lock()
	defer in.mu.Unlock()
	close(t.fetching)
	t.fetching, t.fetchedAt, t.fetchErr = nil, time.Now(), err
	if err == nil {
		t.credential = fetched
		t.refreshAt = t.fetchedAt.Add(time.Until(fetched.expires) / 2)
	}
}

// session is the client side of one login.
type session struct {
	credential
	confirm func() // called when the server has accepted the ticket
	auth    types.Authenticator
	replied bool // the server has authenticated itself
	flags   byte // of the wrap token
}

// request returns the token of an AP-REQ.
func (s *session) request() (_ []byte, err error) {
	defer recoverMalformed(&err)
	if s.auth, err = types.NewAuthenticator(s.client.Realm, s.client.name()); err != nil {
		return nil, err
	}
	// The checksum is the length of the channel bindings, those bindings as zeros, and the flags (RFC 4121, 4.1.1).
	checksum := [24]byte{0: 16, 20: gssapi.ContextFlagMutual | gssapi.ContextFlagInteg}
	s.auth.Cksum = types.Checksum{CksumType: chksumtype.GSSAPI, Checksum: checksum[:]}
	req, err := messages.NewAPReq(s.ticket, s.key, s.auth)
	if err != nil {
		return nil, err
	}
	types.SetFlag(&req.APOptions, flags.APOptionMutualRequired)
	message, err := req.Marshal()
	if err != nil {
		return nil, err
	}
	return encodeToken(requestHeader, message)
}

func (s *session) Challenge(challenge []byte) (done bool, message []byte, err error) {
	defer recoverMalformed(&err)
	if !s.replied {
		if err := s.verifyReply(challenge); err != nil {
			return false, nil, fmt.Errorf("the broker's Kerberos reply: %w", err)
		}
		s.replied = true
		s.confirm()
		return false, []byte{}, nil
	}
	if err := verifyLayer(s.key, fromAcceptor, challenge); err != nil {
		return false, nil, err
	}
	message, err = signLayer(s.key, s.flags, s.auth.SeqNumber, s.client.String())
	return true, message, err
}

func (s *session) verifyReply(token []byte) error {
	var reply messages.APRep
	if err := decodeToken(&reply, replyHeader, token); err != nil {
		return err
	}
	var part messages.EncAPRepPart
	if err := decrypt(&part, reply.EncPart, keyusage.AP_REP_ENCPART, s.key); err != nil {
		return err
	}
	if part.CTime.Unix() != s.auth.CTime.Unix() || part.Cusec != s.auth.Cusec {
		return errors.New("it belongs to another login")
	}
	if len(part.Subkey.KeyValue) > 0 {
		s.key, s.flags = part.Subkey, acceptorSubkey
	}
	return checkEncryptionType(s.key.KeyType)
}
