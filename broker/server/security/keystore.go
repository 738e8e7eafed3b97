package security

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/pavlo-v-chernykh/keystore-go/v4"
	"github.com/youmark/pkcs8"
	"software.sslmate.com/src/go-pkcs12"

	"github.com/pawlbroker/pawl/internal/advice"
)

// store decodes a key store or trust store. The caller sets the first group of fields, and decode fills in
// keys and certs.
type store struct {
	password, keyPassword string // of the store and of its private key
	isKeyStore            bool   // it is read as a key store, not as a trust store
	path                  string // for the commands that errors suggest; empty for inline text

	keys  []any
	certs []*x509.Certificate
}

// decode reads a PEM, PKCS12 or JKS store. It detects the format by content, because Java's tools write
// PKCS12 to files that configurations call JKS.
func (s *store) decode(data []byte) (err error) {
	defer func() {
		if recover() != nil { // block ciphers panic on truncated input
			err = errors.New("the store is corrupt")
		}
	}()
	switch {
	case bytes.HasPrefix(data, jksMagic):
		err = s.decodeJKS(data)
	case bytes.HasPrefix(data, jceksMagic):
		err = s.withKeytoolHint(errors.New("pawl does not read JCEKS stores"), "")
	case bytes.Contains(data, []byte("-----BEGIN ")):
		err = s.decodePEM(string(data))
	case bytes.HasPrefix(data, asn1Sequence):
		err = s.decodePKCS12(data)
	default:
		err = errors.New("not a PEM, PKCS12 or JKS store")
	}
	if err == nil && len(s.certs) == 0 {
		err = errors.New("the store has no certificate")
	}
	return err
}

// The first bytes of JKS, JCEKS and PKCS12 stores.
var (
	jksMagic     = []byte{0xfe, 0xed, 0xfe, 0xed}
	jceksMagic   = []byte{0xce, 0xce, 0xce, 0xce}
	asn1Sequence = []byte{0x30}
)

// shellPath returns the store's path with a suffix, quoted for a shell.
func (s *store) shellPath(suffix string) string {
	return advice.Quote(cmp.Or(s.path, "FILE") + suffix)
}

// withKeytoolHint adds to err the keytool command, ending in options, that writes a
// binary store in a form that pawl reads.
func (s *store) withKeytoolHint(err error, options string) error {
	return fmt.Errorf("%w; convert it, with the same passwords: keytool -importkeystore -srckeystore %s -destkeystore %s -deststoretype JKS%s",
		err, s.shellPath(""), s.shellPath(".new"), options)
}

// unsupportedKeyError returns an error with the command that converts a PEM key whose encryption is unsupported.
func (s *store) unsupportedKeyError() error {
	return fmt.Errorf("the encryption of the private key is not supported; replace the key with the output of: "+
		"openssl pkey -provider default -provider legacy -aes256 -in %s", s.shellPath(""))
}

// pemBlock matches a PEM block even without line breaks, which a properties file removes.
var pemBlock = regexp.MustCompile(`-----BEGIN ([A-Z0-9 ]+)-----([^-]*)-----END [A-Z0-9 ]+-----`)

func (s *store) decodePEM(text string) error {
	blocks := pemBlock.FindAllStringSubmatch(text, -1)
	if strings.Contains(text, "Proc-Type: 4,ENCRYPTED") { // OpenSSL's legacy encryption of a key
		return s.unsupportedKeyError()
	}
	if len(blocks) != strings.Count(text, "-----BEGIN ") {
		return errors.New("a PEM block is incomplete")
	}
	for _, block := range blocks {
		kind, body := block[1], block[2]
		der, err := base64.StdEncoding.DecodeString(strings.Join(strings.Fields(body), ""))
		if err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
		switch {
		case kind == "CERTIFICATE":
			err = s.addCertificate(der)
		case s.isKeyStore && strings.HasSuffix(kind, "PRIVATE KEY"):
			err = s.addKey(kind, der)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", kind, err)
		}
	}
	return nil
}

func (s *store) addCertificate(der []byte) error {
	cert, err := x509.ParseCertificate(der)
	s.certs = append(s.certs, cert)
	return err
}

// passwordError is the error of a store that another password may open.
type passwordError struct{ error }

func (passwordError) IsWrongPassword() {}

var errKeyPassword = passwordError{errors.New("cannot decrypt the private key; check ssl.key.password")}

// addKey parses a private key and adds it to the store. kind is the type of its PEM block.
func (s *store) addKey(kind string, der []byte) (err error) {
	var key any
	switch kind {
	case "RSA PRIVATE KEY":
		key, err = x509.ParsePKCS1PrivateKey(der)
	case "EC PRIVATE KEY":
		key, err = x509.ParseECPrivateKey(der)
	case "ENCRYPTED PRIVATE KEY":
		key, err = s.parseEncryptedKey(der)
	default:
		key, err = x509.ParsePKCS8PrivateKey(der)
	}
	s.keys = append(s.keys, key)
	return err
}

// parseEncryptedKey decrypts and parses a PKCS8 key. Package pkcs8 decrypts only PBES2. decryptKey also knows the
// older PKCS12 schemes, and tells a wrong password from an unsupported scheme.
func (s *store) parseEncryptedKey(der []byte) (any, error) {
	if key, err := pkcs8.ParsePKCS8PrivateKey(der, []byte(s.keyPassword)); err == nil {
		return key, nil
	}
	decrypted, err := decryptKey(der, s.keyPassword)
	switch {
	case errors.Is(err, errKeyPassword):
		return nil, err
	case err != nil:
		return nil, s.unsupportedKeyError()
	}
	return x509.ParsePKCS8PrivateKey(decrypted)
}

// decodePKCS12 reads a PKCS12 store. The library needs a MAC, and one password for both the store and its
// key, while Java needs neither. If the library fails for such a reason, reencodeWithMAC rewrites the store in
// memory with the key decrypted and a new MAC, for a second attempt.
func (s *store) decodePKCS12(data []byte) error {
	err := s.decodePKCS12WithMAC(data)
	if err != nil && !errors.Is(err, pkcs12.ErrIncorrectPassword) && !errors.As(err, new(pkcs12.NotImplementedError)) {
		// The library has not rejected the MAC, so it is valid or absent, and may be replaced.
		if data, err = reencodeWithMAC(data, s.password, cmp.Or(s.keyPassword, s.password)); err == nil {
			err = s.decodePKCS12WithMAC(data)
		}
	}
	// Report a wrong password as such, and suggest a conversion for any other failure. That includes a trust
	// store with a key that cannot be decrypted, since a trust store should need no key password.
	switch {
	case errors.Is(err, pkcs12.ErrDecryption), errors.Is(err, pkcs12.ErrIncorrectPassword):
		return passwordError{pkcs12.ErrIncorrectPassword}
	case err == nil, errors.Is(err, errKeyPassword) && s.isKeyStore:
		return err
	}
	return s.withKeytoolHint(fmt.Errorf("the PKCS12 store is corrupt or has an unsupported form: %w", err), "")
}

// decodePKCS12WithMAC reads a PKCS12 store that has a MAC and one password for everything. The store holds either
// only trusted certificates, or one key with its certificates.
func (s *store) decodePKCS12WithMAC(data []byte) (err error) {
	if s.certs, err = pkcs12.DecodeTrustStore(data, s.password); err == nil {
		return nil
	}
	key, first, rest, err := pkcs12.DecodeChain(data, s.password)
	s.keys = []any{key}
	s.certs = append([]*x509.Certificate{first}, rest...)
	if err != nil || s.isKeyStore {
		return err
	}
	// A store with a key is being used as a trust store. As in Java, the key's certificate (chain[0]) is
	// trusted, but its issuers only if they have entries of their own. Such an entry is a second copy in
	// certs, which survives because the comparison is by pointer.
	_, chain, err := s.keyPair()
	s.certs = slices.DeleteFunc(s.certs, func(c *x509.Certificate) bool { return slices.Index(chain, c) > 0 })
	return err
}

func (s *store) decodeJKS(data []byte) error {
	if s.password == "" && len(data) > sha1.Size {
		// Java skips the integrity check without a password. The library cannot, so it
		// gets the format's digest for an empty one.
		body := data[:len(data)-sha1.Size]
		// "Mighty Aphrodite" is a constant of the JKS format's digest.
		digest := sha1.Sum(append([]byte("Mighty Aphrodite"), body...))
		data = slices.Concat(body, digest[:])
	}
	jks := keystore.New(keystore.WithOrderedAliases())
	if err := jks.Load(bytes.NewReader(data), []byte(s.password)); err != nil {
		err = fmt.Errorf("wrong password or corrupt JKS store: %w", err)
		if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
			return err // no password opens a truncated store
		}
		return passwordError{err}
	}

	var errs []error
	for _, alias := range jks.Aliases() {
		if trusted, err := jks.GetTrustedCertificateEntry(alias); err == nil {
			if err := s.addCertificate(trusted.Certificate.Content); err != nil {
				return fmt.Errorf("entry %q: %w", alias, err)
			}
			continue
		}
		// The entry is a private key with its chain. A trust store takes only the key's certificate from it.
		chain, err := jks.GetPrivateKeyEntryCertificateChain(alias)
		errs = append(errs, err)
		if s.isKeyStore {
			entry, err := jks.GetPrivateKeyEntry(alias, []byte(cmp.Or(s.keyPassword, s.password)))
			if err != nil {
				return errKeyPassword
			}
			errs = append(errs, s.addKey("PRIVATE KEY", entry.PrivateKey))
		} else {
			chain = chain[:min(len(chain), 1)] // Java does not trust a key's issuers
		}
		for _, cert := range chain {
			errs = append(errs, s.addCertificate(cert.Content))
		}
	}
	if len(s.keys) > 1 {
		errs = append(errs, s.withKeytoolHint(fmt.Errorf("the store has %d private keys, want one", len(s.keys)), " -srcalias ALIAS"))
	}
	return cmp.Or(errs...)
}

// keyPair returns the store's only private key with its chain, and the same chain in parsed form, leaf first.
// A store may hold the certificates in any order, and unrelated ones.
func (s *store) keyPair() (pair *tls.Certificate, chain []*x509.Certificate, err error) {
	if len(s.keys) != 1 {
		return nil, nil, fmt.Errorf("the store has %d private keys, want one", len(s.keys))
	}
	// The leaf is the certificate that has the key's public key.
	signer, isSigner := s.keys[0].(crypto.Signer)
	i := slices.IndexFunc(s.certs, func(c *x509.Certificate) bool {
		public, hasEqual := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return isSigner && hasEqual && public.Equal(signer.Public())
	})
	if i < 0 {
		return nil, nil, errors.New("no certificate matches the private key")
	}
	pair = &tls.Certificate{PrivateKey: signer, Leaf: s.certs[i]}
	// Follow the issuers as far as the store has them. No certificate is used twice, so a self-signed root
	// ends the chain.
	for i >= 0 {
		last := s.certs[i]
		chain = append(chain, last)
		pair.Certificate = append(pair.Certificate, last.Raw)
		i = slices.IndexFunc(s.certs, func(c *x509.Certificate) bool {
			return !slices.ContainsFunc(chain, c.Equal) && last.CheckSignatureFrom(c) == nil
		})
	}
	return pair, chain, nil
}
