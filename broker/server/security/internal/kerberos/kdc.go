package kerberos

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/config"
	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/patype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
)

const (
	kdcTimeout       = 3 * time.Second        // for one request to one KDC
	nextKDCDelay     = 500 * time.Millisecond // after which the next KDC is asked too
	maxKDCReplyBytes = 256 << 10
	grantingService  = "krbtgt"
)

// Login is a source of ticket-granting tickets: a *Keytab or a TicketCache.
type Login interface {
	open(context.Context, Config) (*account, credential, error)
}

// kdcClient sends the requests of one account.
type kdcClient struct {
	config  Config
	account *account
}

var (
	errNoKDC          = errors.New("cannot reach a KDC")
	errPrimaryRejects = errors.New("that KDC is the primary, or the only one listed")
)

// rejectionCode returns the error code with which a KDC has responded, or zero.
func rejectionCode(err error) int32 {
	rejection, _ := errors.AsType[messages.KRBError](err)
	return rejection.ErrorCode
}

// requestOptions are those of every request to a KDC, which shortens the lifetime by its own policy.
var requestOptions = &config.Config{LibDefaults: config.LibDefaults{
	NoAddresses: true, TicketLifetime: 24 * time.Hour, KDCDefaultOptions: types.NewKrbFlags(), DefaultTGSEnctypeIDs: aesTypes,
}}

// logIn asks the primary KDC if another one rejects the login, since a replica may lack a new key or principal.
func (c kdcClient) logIn(ctx context.Context, client Principal, keys []types.EncryptionKey) (credential, error) {
	granting, err := c.requestGrantingTicket(ctx, client, keys)
	primaries := c.config.primariesOf(client.Realm)
	if err == nil || errors.Is(err, errNoKDC) {
		return granting, err
	}
	if primaries == nil {
		kdcs, _ := c.config.kdcsOf(ctx, client.Realm)
		if len(kdcs) != 1 || !errors.Is(err, errRejectedKey) {
			return granting, err
		}
		primaries = kdcs // a sole KDC has no other to trail
	}
	responder, _ := c.account.responders.Load(client.Realm)
	if addr, _ := responder.(string); slices.Contains(primaries, addr) {
		return granting, fmt.Errorf("%w; %w", err, errPrimaryRejects)
	}
	c.config = Config{}
	for _, addr := range primaries {
		c.config.relations = append(c.config.relations, relation{"realms", client.Realm, "kdc", addr})
	}
	granting, primaryErr := c.requestGrantingTicket(ctx, client, keys)
	switch {
	case primaryErr == nil:
		return granting, nil
	case errors.Is(primaryErr, errRejectedKey):
		return granting, fmt.Errorf("%w; %w", primaryErr, errPrimaryRejects)
	}
	return granting, fmt.Errorf("%w; primary_kdc: %v", err, primaryErr)
}

func (c kdcClient) requestGrantingTicket(ctx context.Context, client Principal, keys []types.EncryptionKey) (credential, error) {
	req, err := messages.NewASReqForTGT(client.Realm, requestOptions, client.name())
	if err != nil {
		return credential{}, err
	}
	for _, key := range keys {
		if !slices.Contains(req.ReqBody.EType, key.KeyType) {
			req.ReqBody.EType = append(req.ReqBody.EType, key.KeyType)
		}
	}
	var reply messages.ASRep
	err = c.call(ctx, client.Realm, nextKDCDelay, req.Marshal, reply.Unmarshal)
	if demand, ok := errors.AsType[messages.KRBError](err); ok && demand.ErrorCode == errorcode.KDC_ERR_PREAUTH_REQUIRED {
		if req.PAData, err = encryptTimestamp(preauthenticationKey(demand, keys)); err == nil {
			// One KDC at a time, since each would count a wrong key.
			err = c.call(ctx, client.Realm, fetchTimeout, req.Marshal, reply.Unmarshal)
		}
	}
	var granting credential
	if err == nil {
		granting, err = openReply(client, req.ReqBody, reply.KDCRepFields, keyusage.AS_REP_ENCPART, keys...)
	}
	if code := rejectionCode(err); code == errorcode.KDC_ERR_PREAUTH_FAILED || code == errorcode.KRB_AP_ERR_BAD_INTEGRITY || errors.Is(err, errNoKey) {
		err = fmt.Errorf("%w; %w", err, errRejectedKey)
	}
	return granting, err
}

// preauthenticationKey returns the newest key of a type that the KDC names, or else of any type.
func preauthenticationKey(demand messages.KRBError, keys []types.EncryptionKey) types.EncryptionKey {
	var hints types.PADataSequence
	_ = hints.Unmarshal(demand.EData) // they are optional
	for _, hint := range hints {
		entries, _ := hint.GetETypeInfo2() // none for another kind of hint
		for _, key := range keys {
			if slices.ContainsFunc(entries, func(e types.ETypeInfo2Entry) bool { return e.EType == key.KeyType }) {
				return key
			}
		}
	}
	return keys[0]
}

func encryptTimestamp(key types.EncryptionKey) (types.PADataSequence, error) {
	now, err := types.GetPAEncTSEncAsnMarshalled()
	if err != nil {
		return nil, err
	}
	encrypted, err := crypto.GetEncryptedData(now, key, keyusage.AS_REQ_PA_ENC_TIMESTAMP, 0)
	if err != nil {
		return nil, err
	}
	value, err := encrypted.Marshal()
	return types.PADataSequence{{PADataType: patype.PA_ENC_TIMESTAMP, PADataValue: value}}, err
}

// serviceTicket obtains a ticket for the first of the host's possible principals that a KDC knows.
func (c Config) serviceTicket(ctx context.Context, dns resolver, login Login, service, host string) (_ credential, err error) {
	defer recoverMalformed(&err)
	account, granting, err := login.open(ctx, c)
	if err != nil {
		return credential{}, err
	}
	home := granting.client.Realm
	var failures []string
	for name := range c.namesOf(ctx, dns, host) {
		for i, realm := range c.realmsOf(name, home) {
			principal := Principal{[]string{service, name}, realm}
			ticket, err := kdcClient{c, account}.requestAcrossRealms(ctx, granting, principal)
			isGuessedRealm := i > 0 // whose failures must not hide the other names
			if err == nil || (errors.Is(err, errNoKDC) && !isGuessedRealm) {
				return ticket, err
			}
			if code := rejectionCode(err); code != 0 && code != errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN && !isGuessedRealm {
				account.expire()
				return credential{}, fmt.Errorf("%s: %w", principal, err)
			}
			failures = append(failures, fmt.Sprintf("%s: %v", principal, err))
		}
	}
	return credential{}, errors.New(strings.Join(failures, "; "))
}

// requestAcrossRealms is requestTicket for a service whose realm is the client's, or trusts it directly.
func (c kdcClient) requestAcrossRealms(ctx context.Context, granting credential, service Principal) (_ credential, err error) {
	if home := granting.client.Realm; service.Realm != home {
		if granting, err = c.requestTicket(ctx, granting, Principal{[]string{grantingService, service.Realm}, home}); err != nil {
			return credential{}, err
		}
	}
	return c.requestTicket(ctx, granting, service)
}

func (c kdcClient) requestTicket(ctx context.Context, granting credential, service Principal) (credential, error) {
	req, err := messages.NewTGSReq(granting.client.name(), service.Realm, requestOptions, granting.ticket, granting.key, service.name(), false)
	if err != nil {
		return credential{}, err
	}
	var reply messages.TGSRep
	if err := c.call(ctx, service.Realm, nextKDCDelay, req.Marshal, reply.Unmarshal); err != nil {
		return credential{}, err
	}
	return openReply(granting.client, req.ReqBody, reply.KDCRepFields, keyusage.TGS_REP_ENCPART_SESSION_KEY, granting.key)
}

// openReply decrypts a KDC's reply, and checks that it belongs to the request (RFC 4120, 3.1.5).
func openReply(client Principal, req messages.KDCReqBody, reply messages.KDCRepFields, usage uint32, keys ...types.EncryptionKey) (credential, error) {
	var part messages.EncKDCRepPart
	if err := decrypt(&part, reply.EncPart, usage, keys...); err != nil {
		return credential{}, fmt.Errorf("the KDC's reply to %s: %w", client, err)
	}
	isForClient := strings.EqualFold(Principal{reply.CName.NameString, reply.CRealm}.String(), client.String())
	if part.Nonce != req.Nonce || !isForClient || !strings.EqualFold(part.SRealm, req.Realm) {
		return credential{}, errors.New("the KDC's reply belongs to another request")
	}
	if granted := part.SName.PrincipalNameString(); !strings.EqualFold(granted, req.SName.PrincipalNameString()) {
		return credential{}, fmt.Errorf("the KDC refers to %.200q, and pawl follows no referrals", granted)
	}
	return credential{client, reply.Ticket, part.Key, part.EndTime}, checkEncryptionType(part.Key.KeyType)
}

// call sends a request to the realm's KDCs, beginning with the one that has responded last, until one responds. It adds
// the next after a failure, or after delay. A rejection is a messages.KRBError.
func (c kdcClient) call(ctx context.Context, realm string, delay time.Duration, encode func() ([]byte, error), decode func([]byte) error) error {
	request, err := encode()
	if err != nil {
		return err
	}
	addrs, err := c.config.kdcsOf(ctx, realm)
	if err != nil {
		return fmt.Errorf("%w of %s: %w", errNoKDC, realm, err)
	}
	if last, ok := c.account.responders.Load(realm); ok {
		i := max(slices.Index(addrs, last.(string)), 0)
		addrs = slices.Concat(addrs[i:], addrs[:i])
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type response struct {
		addr  string
		reply []byte
		err   error
	}
	responses := make(chan response, len(addrs))
	var failures []string
	for next := 0; len(failures) < len(addrs); next++ {
		if next < len(addrs) {
			go func(addr string) {
				reply, err := roundTrip(ctx, addr, request)
				responses <- response{addr, reply, err}
			}(addrs[next])
		}
		select {
		case <-time.After(delay):
		case r := <-responses:
			if r.err == nil {
				r.err = decode(r.reply)
			}
			if r.err == nil {
				c.account.responders.Store(realm, r.addr)
				return nil
			}
			if code := rejectionCode(r.err); code != 0 && code != errorcode.KDC_ERR_SVC_UNAVAILABLE {
				c.account.responders.Store(realm, r.addr)
				return fmt.Errorf("the KDC %s: %w", r.addr, r.err)
			}
			if op, ok := errors.AsType[*net.OpError](r.err); ok {
				r.err = op.Err // without the local port, so that repeated failures have the same text
			}
			failures = append(failures, fmt.Sprintf("%s: %v", r.addr, r.err))
		}
	}
	return fmt.Errorf("%w of %s: %s", errNoKDC, realm, strings.Join(failures, "; "))
}

func roundTrip(ctx context.Context, addr string, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, kdcTimeout)
	defer cancel()
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Now()) }) // fails only once conn is closed
	if _, err := conn.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(request))), request...)); err != nil {
		return nil, err
	}
	var size uint32
	if err := binary.Read(conn, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	if size > maxKDCReplyBytes {
		return nil, fmt.Errorf("the reply exceeds %d bytes", maxKDCReplyBytes)
	}
	reply := make([]byte, size)
	_, err = io.ReadFull(conn, reply)
	return reply, err
}
