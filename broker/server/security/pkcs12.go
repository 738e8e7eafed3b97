package security

// The PKCS12 library reads only stores that have a MAC and use one password for the MAC, the certificates
// and the key. Java also loads stores without a MAC, or whose key has its own password. The functions here
// rewrite those in memory into a form that the library reads, so that it still does all decryption.
//
// A store (PFX) holds a list of safes (ContentInfo), each of which may be encrypted. A safe holds a list of
// bags (SafeBag), and a bag holds one certificate or one key. The key in a shrouded key bag is encrypted.
//
// Source: RFC 7292, RFC 9579.

import (
	"crypto/ed25519"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"strings"

	"software.sslmate.com/src/go-pkcs12"
)

var (
	oidData           = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 7, 1}
	oidKeyBag         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 1}
	oidShroudedKeyBag = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 2}
	oidCertBag        = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 12, 10, 1, 3}
	oidX509           = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 9, 22, 1}
	oidPBKDF2         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 12}
	oidPBMAC1         = asn1.ObjectIdentifier{1, 2, 840, 113549, 1, 5, 14}
	oidHMACSHA256     = asn1.ObjectIdentifier{1, 2, 840, 113549, 2, 9}
)

// pfx is a PKCS12 store.
type pfx struct {
	Version int
	Safes   typedValue    // the list of safes; see pack
	MAC     asn1.RawValue `asn1:"optional"`
}

// typedValue is the shape of ContentInfo, SafeBag and CertBag.
type typedValue struct {
	Type       asn1.ObjectIdentifier
	Value      asn1.RawValue // with the explicit tag 0
	Attributes asn1.RawValue `asn1:"optional"`
}

// newTypedValue returns a typedValue of the type oid, whose value has the DER encoding der.
func newTypedValue(oid asn1.ObjectIdentifier, der []byte) typedValue {
	return typedValue{Type: oid, Value: asn1.RawValue{Class: asn1.ClassContextSpecific, IsCompound: true, Bytes: der}}
}

// marshal returns the DER encoding of one of this file's values. It ignores errors, because a failure leaves
// a store that the library rejects.
func marshal(v any) []byte {
	der, _ := asn1.Marshal(v)
	return der
}

// pack returns an unencrypted ContentInfo that holds a list of safes or bags. The list is encoded twice,
// because the content is an OCTET STRING that contains its encoding.
func pack(list []typedValue) typedValue { return newTypedValue(oidData, marshal(marshal(list))) }

// unpack is the inverse of pack.
func (v typedValue) unpack() (list []typedValue, err error) {
	var content []byte
	if _, err = asn1.Unmarshal(v.Value.Bytes, &content); err == nil {
		_, err = asn1.Unmarshal(content, &list)
	}
	return list, err
}

// encodeWithMAC returns an encoded store that holds safes and has a MAC for password. The MAC is PBMAC1: HMAC-SHA256
// with a key from PBKDF2. The store never leaves memory, so the MAC protects nothing, and a zero salt and one
// iteration suffice.
func encodeWithMAC(safes []typedValue, password string) []byte {
	type algorithm = pkix.AlgorithmIdentifier
	newAlgorithm := func(oid asn1.ObjectIdentifier, parameters any) algorithm {
		return algorithm{Algorithm: oid, Parameters: asn1.RawValue{FullBytes: marshal(parameters)}}
	}
	salt := make([]byte, 16)
	hash := newAlgorithm(oidHMACSHA256, asn1.NullRawValue)
	derivation := newAlgorithm(oidPBKDF2, struct {
		Salt                 []byte
		Iterations, KeyBytes int
		Function             algorithm
	}{salt, 1, sha256.Size, hash})
	key, _ := pbkdf2.Key(sha256.New, password, salt, 1, sha256.Size) // the sizes are valid
	mac := hmac.New(sha256.New, key)
	mac.Write(marshal(safes))

	type digestInfo struct {
		Algorithm algorithm
		Sum       []byte
	}
	type macData struct {
		Digest digestInfo
		Salt   []byte
	}
	digest := digestInfo{Algorithm: newAlgorithm(oidPBMAC1, []algorithm{derivation, hash}), Sum: mac.Sum(nil)}
	encodedMAC := marshal(macData{Digest: digest, Salt: salt})
	return marshal(pfx{Version: 3, Safes: pack(safes), MAC: asn1.RawValue{FullBytes: encodedMAC}})
}

// reencodeWithMAC returns the store with its key decrypted and a MAC for password. It does not
// verify the store's own MAC.
func reencodeWithMAC(data []byte, password, keyPassword string) ([]byte, error) {
	var store pfx
	if _, err := asn1.Unmarshal(data, &store); err != nil {
		return nil, err
	}
	safes, err := store.Safes.unpack()
	if err != nil {
		return nil, err
	}
	for i, safe := range safes {
		if !safe.Type.Equal(oidData) {
			continue // encrypted certificates
		}
		bags, err := safe.unpack()
		if err != nil {
			return nil, err
		}
		for j, bag := range bags {
			if !bag.Type.Equal(oidShroudedKeyBag) {
				continue
			}
			der, err := decryptKey(bag.Value.Bytes, keyPassword)
			if err != nil {
				return nil, err
			}
			bags[j] = newTypedValue(oidKeyBag, der)
		}
		safes[i] = pack(bags)
	}
	return encodeWithMAC(safes, password), nil
}

// decryptKey decrypts a PKCS8 key with any scheme of the library, such as PBE-SHA1-3DES, and returns it as
// unencrypted PKCS8. The error is errKeyPassword or a pkcs12.NotImplementedError.
func decryptKey(encrypted []byte, password string) ([]byte, error) {
	// The library decrypts a key only as part of a store that also has a certificate, so build such a store
	// with a placeholder certificate.
	signer := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	template := &x509.Certificate{}
	placeholder, err := x509.CreateCertificate(rand.Reader, template, template, signer.Public(), signer)
	if err != nil {
		return nil, err
	}
	keyBag := newTypedValue(oidShroudedKeyBag, encrypted)
	certBag := newTypedValue(oidCertBag, marshal(newTypedValue(oidX509, marshal(placeholder))))
	safe := pack([]typedValue{keyBag, certBag})
	key, _, _, err := pkcs12.DecodeChain(encodeWithMAC([]typedValue{safe}, password), password)
	switch {
	case err == nil:
		return x509.MarshalPKCS8PrivateKey(key)
	case strings.Contains(err.Error(), "not supported"): // the library does not wrap this error
		return nil, pkcs12.NotImplementedError("the encryption of the private key is not supported")
	}
	return nil, errKeyPassword
}
