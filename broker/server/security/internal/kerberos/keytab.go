// Package kerberos is both sides of SASL/GSSAPI with Kerberos 5, without a security layer. The Initiator is the client,
// which gets a ticket from the key distribution center (KDC). The Acceptor is the server, which needs only its keytab.
//
// No other package uses gokrb5, and this one takes only its messages and ciphers. That library's service trusts the
// realm that a client claims, its client allocates whatever a KDC asks for, and its decoders may panic.
//
// Source: RFC 4120, RFC 4121, RFC 4752.
package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sort"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/iana/nametype"
	"github.com/jcmturner/gokrb5/v8/keytab"
	"github.com/jcmturner/gokrb5/v8/types"
)

// Principal is a Kerberos name, such as kafka/host@REALM.
type Principal struct {
	Components []string
	Realm      string
}

// ParsePrincipal reads a name whose realm is optional.
func ParsePrincipal(text, defaultRealm string) (Principal, error) {
	name, realm, _ := strings.Cut(text, "@")
	p := Principal{strings.Split(name, "/"), cmp.Or(realm, defaultRealm)}
	if p.Realm == "" || slices.Contains(p.Components, "") {
		return p, errors.New("want a principal of the form NAME@REALM or SERVICE/HOST@REALM")
	}
	return p, nil
}

func (p Principal) String() string { return strings.Join(p.Components, "/") + "@" + p.Realm }

func (p Principal) name() types.PrincipalName {
	return types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: p.Components}
}

// aesTypes are the supported encryption types, by preference. Older ones have another format of tokens.
var aesTypes = []int32{
	etypeID.AES256_CTS_HMAC_SHA1_96, etypeID.AES128_CTS_HMAC_SHA1_96, etypeID.AES256_CTS_HMAC_SHA384_192, etypeID.AES128_CTS_HMAC_SHA256_128,
}

func checkEncryptionType(id int32) error {
	switch {
	case id == etypeID.RC4_HMAC:
		return errors.New("the encryption type RC4 (arcfour-hmac) is not supported; use AES")
	case !slices.Contains(aesTypes, id):
		return fmt.Errorf("the encryption type %d is not supported; use AES", id)
	}
	return nil
}

// Keytab has the keys of one principal, and follows the changes of its file. It is safe for concurrent use.
type Keytab struct {
	Principal Principal

	read      func() ([]byte, error)
	log       *slog.Logger
	writtenAt atomic.Int64 // the timestamp of the newest key, in seconds since 1970

	mu        sync.Mutex
	lastValid []types.EncryptionKey
	failing   bool // the latest read has failed
}

// NewKeytab fails unless the file that read returns has a key of the principal.
func NewKeytab(principal Principal, read func() ([]byte, error), log *slog.Logger) (k *Keytab, err error) {
	k = &Keytab{Principal: principal, read: read, log: log}
	k.lastValid, err = k.load()
	return k, err
}

// keys returns those that are in the file now, newest first, or the previous ones while the file is unusable.
func (k *Keytab) keys() []types.EncryptionKey {
	k.mu.Lock()
	defer k.mu.Unlock()
	keys, err := k.load()
	if err == nil {
		k.lastValid = keys
	} else if !k.failing {
		k.log.Error("cannot reload the keytab; the previous keys stay in use", slog.Any("err", err))
	}
	k.failing = err != nil
	return k.lastValid
}

func (k *Keytab) load() (keys []types.EncryptionKey, err error) {
	defer recoverMalformed(&err)
	data, err := k.read()
	if err != nil {
		return nil, err
	}
	var file keytab.Keytab
	if file.Unmarshal(data) != nil { // the library's errors quote the keys
		return nil, errors.New("the file is not a complete keytab")
	}
	sort.SliceStable(file.Entries, func(i, j int) bool { return file.Entries[i].KVNO > file.Entries[j].KVNO })
	// As in Java, the letter case may differ. An exact match is preferred, since it may be another principal.
	var spelling string
	for _, e := range file.Entries {
		if name, want := e.Principal.String(), k.Principal.String(); name == want || (spelling == "" && strings.EqualFold(name, want)) {
			spelling = name
		}
	}
	for _, e := range file.Entries {
		if e.Principal.String() == spelling && slices.Contains(aesTypes, e.Key.KeyType) {
			if keys == nil {
				k.writtenAt.Store(e.Timestamp.Unix())
			}
			keys = append(keys, e.Key)
		}
	}
	if spelling == "" {
		return nil, fmt.Errorf("the keytab has no entry of %s", k.Principal)
	}
	if len(keys) == 0 {
		return nil, fmt.Errorf("the keytab has no AES key of %s; RC4 and DES are not supported", k.Principal)
	}
	return keys, nil
}

// minCipherBytes is the size of a confounder and the longest checksum. The library slices without checking it.
const minCipherBytes = 16 + 24

var errNoKey = errors.New("no key decrypts it")

// decrypt decodes data with the first key that fits. It disregards key versions, which keytabs often have wrong.
func decrypt(into interface{ Unmarshal([]byte) error }, data types.EncryptedData, usage uint32, keys ...types.EncryptionKey) error {
	if len(data.Cipher) < minCipherBytes {
		return errMalformed
	}
	if err := checkEncryptionType(data.EType); err != nil {
		return err
	}
	for _, key := range keys {
		if key.KeyType != data.EType {
			continue
		}
		if plain, err := crypto.DecryptEncPart(data, key, usage); err == nil {
			return into.Unmarshal(plain)
		}
	}
	return fmt.Errorf("%w (key version %d, encryption type %d)", errNoKey, data.KVNO, data.EType)
}
