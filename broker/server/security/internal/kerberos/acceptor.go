package kerberos

import (
	"cmp"
	"encoding/asn1"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana"
	"github.com/jcmturner/gokrb5/v8/iana/chksumtype"
	"github.com/jcmturner/gokrb5/v8/iana/flags"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/iana/msgtype"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"

	"github.com/pawlbroker/pawl/broker/access/gate"
)

const maxClockSkew = 5 * time.Minute

// Acceptor is the server side of one login. The caller sets Keytab and Replays.
type Acceptor struct {
	Keytab  *Keytab
	Replays *ReplayCache
	// Client is the owner of the ticket, once that is decrypted. It is authenticated only when Step is done.
	Client Principal

	awaits   acceptorState
	key      types.EncryptionKey
	sequence int64
}

type acceptorState uint8

const (
	awaitsTicket       acceptorState = iota
	awaitsEmptyMessage               // which follows the reply of a mutual authentication
	awaitsLayer
)

// Step takes the client's next message. The errors that Kafka lets a client retry are a gate.ErrUnavailable.
func (a *Acceptor) Step(message []byte) (challenge []byte, done bool, err error) {
	defer recoverMalformed(&err)
	switch a.awaits {
	case awaitsLayer:
		err = verifyLayer(a.key, fromInitiator, message)
		return nil, err == nil, err
	case awaitsTicket:
		reply, err := a.accept(message, time.Now())
		if err != nil {
			return nil, false, err
		}
		if reply != nil {
			a.awaits = awaitsEmptyMessage
			return reply, false, nil
		}
	}
	a.awaits = awaitsLayer
	challenge, err = signLayer(a.key, fromAcceptor, a.sequence, "")
	return challenge, false, err
}

// accept verifies an AP-REQ, and returns an AP-REP if the client asks for mutual authentication.
func (a *Acceptor) accept(token []byte, now time.Time) (reply []byte, err error) {
	var req messages.APReq
	if err := decodeToken(&req, requestHeader, token); err != nil {
		return nil, err
	}
	service := Principal{req.Ticket.SName.NameString, req.Ticket.Realm}
	if !strings.EqualFold(service.String(), a.Keytab.Principal.String()) {
		return nil, fmt.Errorf("the ticket is for %.200q, but this listener is %s", service, a.Keytab.Principal)
	}
	var ticket messages.EncTicketPart
	if err := decrypt(&ticket, req.Ticket.EncPart, keyusage.KDC_REP_TICKET, a.Keytab.keys()...); err != nil {
		return nil, fmt.Errorf("the ticket: %w", err)
	}
	a.Client = Principal{ticket.CName.NameString, ticket.CRealm}
	var auth types.Authenticator
	if err := decrypt(&auth, req.EncryptedAuthenticator, keyusage.AP_REQ_AUTHENTICATOR, ticket.Key); err != nil {
		return nil, fmt.Errorf("the authenticator: %w", err)
	}
	a.key, a.sequence = ticket.Key, auth.SeqNumber
	if len(auth.SubKey.KeyValue) > 0 {
		a.key = auth.SubKey
	}
	if err := cmp.Or(checkTicket(&ticket, &auth, now), checkEncryptionType(a.key.KeyType)); err != nil {
		return nil, err
	}
	if err := a.Replays.add(a.Client.String(), req.EncryptedAuthenticator.Cipher, now); err != nil {
		return nil, err
	}
	if req.APOptions.At(flags.APOptionMutualRequired) == 0 {
		return nil, nil
	}
	a.sequence = 1 // the reply chooses it, and would omit a zero
	return encodeReply(messages.EncAPRepPart{CTime: auth.CTime, Cusec: auth.Cusec, SequenceNumber: a.sequence}, ticket.Key)
}

func checkTicket(ticket *messages.EncTicketPart, auth *types.Authenticator, now time.Time) error {
	switch {
	case !auth.CName.Equal(ticket.CName) || auth.CRealm != ticket.CRealm:
		return errors.New("the authenticator names another client than the ticket")
	case ticket.CName.PrincipalNameString() == "WELLKNOWN/ANONYMOUS":
		return errors.New("the ticket is anonymous")
	case auth.Cksum.CksumType != chksumtype.GSSAPI:
		return errors.New("the authenticator was not made for GSSAPI")
	case now.Sub(auth.CTime).Abs() > maxClockSkew:
		return fmt.Errorf("the client's clock shows %s, which is more than %v from this node's", auth.CTime.Format(time.RFC3339), maxClockSkew)
	case now.Sub(ticket.EndTime) > maxClockSkew:
		return fmt.Errorf("the ticket expired at %s", ticket.EndTime.Format(time.RFC3339))
	case ticket.StartTime.Sub(now) > maxClockSkew, ticket.AuthTime.Sub(now) > maxClockSkew, ticket.Flags.At(flags.Invalid) == 1:
		return fmt.Errorf("%w: the ticket is not valid yet", gate.ErrUnavailable)
	}
	return nil
}

// encodeReply returns the token of an AP-REP, which the library can only decode.
func encodeReply(part messages.EncAPRepPart, key types.EncryptionKey) ([]byte, error) {
	plain, err := asn1.MarshalWithParams(part, "application,explicit,tag:27")
	if err != nil {
		return nil, err
	}
	reply := messages.APRep{PVNO: iana.PVNO, MsgType: msgtype.KRB_AP_REP}
	if reply.EncPart, err = crypto.GetEncryptedData(plain, key, keyusage.AP_REP_ENCPART, 0); err != nil {
		return nil, err
	}
	message, err := asn1.MarshalWithParams(reply, "application,explicit,tag:15")
	if err != nil {
		return nil, err
	}
	return encodeToken(replyHeader, message)
}
