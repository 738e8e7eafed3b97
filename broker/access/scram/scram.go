// Package scram derives the SCRAM credentials that the metadata log stores (RFC 5802).
package scram

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"crypto/sha512"
	"fmt"
	"hash"
	"math"

	"github.com/pawlbroker/pawl/broker/access/secret"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/wire"
)

// Kafka's range of PBKDF2 iterations.
const (
	minIterations = 4096
	maxIterations = 16384
)

func hashFuncOf(mechanism metadata.SCRAMMechanism) func() hash.Hash {
	switch mechanism {
	case metadata.SCRAMSHA256:
		return sha256.New
	case metadata.SCRAMSHA512:
		return sha512.New
	}
	return nil
}

// CheckUser returns an error unless a credential may have this user and mechanism.
func CheckUser(user string, mechanism metadata.SCRAMMechanism) error {
	switch {
	case user == "" || len(user) > math.MaxInt16:
		return fmt.Errorf("%w: the user name must have 1 to %d bytes", wire.ErrUnacceptableCredential, math.MaxInt16)
	case hashFuncOf(mechanism) == nil:
		return wire.ErrUnknownSCRAMMechanism
	}
	return nil
}

func checkIterations(n int32) error {
	if n < minIterations || n > maxIterations {
		return fmt.Errorf("%w: %d iterations, want %d to %d", wire.ErrUnacceptableCredential, n, minIterations, maxIterations)
	}
	return nil
}

// NewCredential derives the keys from a salted password, which takes microseconds. The result
// names the user even if there is an error.
func NewCredential(user string, mechanism metadata.SCRAMMechanism, iterations int32, salt, saltedPassword []byte) (metadata.SCRAMCredential, error) {
	c := metadata.SCRAMCredential{User: user, Mechanism: mechanism, Iterations: iterations}
	if err := CheckUser(user, mechanism); err != nil {
		return c, err
	}
	if err := checkIterations(iterations); err != nil {
		return c, err
	}
	if len(salt) == 0 || len(salt) > secret.MaxBytes || len(saltedPassword) == 0 {
		return c, fmt.Errorf("%w: want a salt of 1 to %d bytes and a salted password", wire.ErrUnacceptableCredential, secret.MaxBytes)
	}
	newHash := hashFuncOf(mechanism)
	sum := func(h hash.Hash, data []byte) []byte {
		h.Write(data)
		return h.Sum(nil)
	}
	c.Salt = bytes.Clone(salt)
	clientKey := sum(hmac.New(newHash, saltedPassword), []byte("Client Key"))
	c.StoredKey = sum(newHash(), clientKey)
	c.ServerKey = sum(hmac.New(newHash, saltedPassword), []byte("Server Key"))
	return c, nil
}

// ImportCredential builds a credential from a backup, which has the derived keys instead of the salted password. keys
// is the stored key followed by the server key.
func ImportCredential(user string, mechanism metadata.SCRAMMechanism, iterations int32, salt, keys []byte) (metadata.SCRAMCredential, error) {
	// NewCredential validates the arguments. Of the keys that it derives, only the size is used.
	c, err := NewCredential(user, mechanism, iterations, salt, keys)
	if err != nil {
		return c, err
	}
	size := len(c.StoredKey)
	if len(keys) != 2*size {
		return c, fmt.Errorf("%w: want two keys of %d bytes", wire.ErrUnacceptableCredential, size)
	}
	c.StoredKey, c.ServerKey = bytes.Clone(keys[:size]), bytes.Clone(keys[size:])
	return c, nil
}
