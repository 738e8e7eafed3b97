package kerberos

import (
	"bytes"
	"encoding/asn1"
	"errors"
	"slices"

	"github.com/jcmturner/gokrb5/v8/gssapi"
	"github.com/jcmturner/gokrb5/v8/iana/keyusage"
	"github.com/jcmturner/gokrb5/v8/types"
)

var errMalformed = errors.New("malformed Kerberos data")

// recoverMalformed is deferred by each function through which outside bytes reach the library.
func recoverMalformed(err *error) {
	if recover() != nil {
		*err = errMalformed
	}
}

// A context token begins with the object identifier of Kerberos 5 and the kind of its message.
const (
	kerberosOID   = "\x06\x09\x2a\x86\x48\x86\xf7\x12\x01\x02\x02"
	requestHeader = kerberosOID + "\x01\x00"
	replyHeader   = kerberosOID + "\x02\x00"
)

func encodeToken(header string, message []byte) ([]byte, error) {
	return asn1.Marshal(asn1.RawValue{Class: asn1.ClassApplication, IsCompound: true, Bytes: append([]byte(header), message...)})
}

func decodeToken(into interface{ Unmarshal([]byte) error }, header string, token []byte) error {
	var outer asn1.RawValue
	_, err := asn1.Unmarshal(token, &outer)
	message, hasHeader := bytes.CutPrefix(outer.Bytes, []byte(header))
	if err != nil || !hasHeader || into.Unmarshal(message) != nil {
		return errMalformed
	}
	return nil
}

// The flags of a wrap token.
const (
	fromInitiator  byte = 0
	fromAcceptor   byte = 1
	acceptorSubkey byte = 4
)

// noSecurityLayer is the bit by which the acceptor offers, and the initiator selects, to protect no later message.
const noSecurityLayer = 1

func wrapUsage(flags byte) uint32 {
	if flags&fromAcceptor != 0 {
		return keyusage.GSSAPI_ACCEPTOR_SEAL
	}
	return keyusage.GSSAPI_INITIATOR_SEAL
}

// signLayer returns the wrap token that offers or selects no security layer.
func signLayer(key types.EncryptionKey, flags byte, sequence int64, authorizationID string) ([]byte, error) {
	payload := append([]byte{noSecurityLayer, 0, 0, 0}, authorizationID...)
	token := gssapi.WrapToken{Flags: flags, SndSeqNum: uint64(uint32(sequence)), Payload: payload}
	if err := token.SetCheckSum(key, wrapUsage(flags)); err != nil {
		return nil, err
	}
	token.EC = uint16(len(token.CheckSum))
	return token.Marshal()
}

// verifyLayer checks the other side's signLayer. It ignores the sequence number, which some clients leave at zero, and
// like Kafka the authorization id.
func verifyLayer(key types.EncryptionKey, sender byte, message []byte) error {
	var token gssapi.WrapToken
	if token.Unmarshal(message, sender == fromAcceptor) != nil || len(token.Payload) < 4 {
		return errMalformed
	}
	// The sender may have rotated the body to the right, which the library does not undo.
	body := message[gssapi.HdrLen:]
	rotation := int(token.RRC) % len(body)
	body = slices.Concat(body[rotation:], body[:rotation])
	token.Payload, token.CheckSum = body[:len(token.Payload)], body[len(token.Payload):]
	if valid, _ := token.Verify(key, wrapUsage(sender)); !valid { // the library's error has the correct checksum
		return errors.New("the negotiation of the security layer has an invalid checksum")
	}
	if token.Payload[0]&noSecurityLayer == 0 {
		return errors.New("the other side requires a SASL security layer, which Kafka's protocol lacks")
	}
	return nil
}
