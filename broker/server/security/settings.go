package security

import (
	"bytes"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/internal/textfile"
)

// Properties are Kafka configuration keys and their values, which may be secrets.
type Properties map[string]string

// String hides the values.
func (p Properties) String() string { return fmt.Sprintf("[%d hidden settings]", len(p)) }

// KeyError reports a missing, invalid or unsupported setting. It contains no secret.
type KeyError struct {
	Key string
	Err error
}

func (e *KeyError) Error() string { return e.Key + ": " + e.Err.Error() }
func (e *KeyError) Unwrap() error { return e.Err }

const listenerPrefix = "listener.name."

// settings are the properties as one listener, and optionally one SASL mechanism, sees them. listener is
// empty for a client, whose keys have no prefix.
type settings struct {
	props               Properties
	listener, mechanism string
	// packedFile, if set, replaces the file system for a client; see PackClient.
	packedFile func(path string) ([]byte, error)
	dynamic    func() Properties // Options.Dynamic, for a client listener
}

// scopedKey returns the most specific form of a key: listener.name.LISTENER[.MECHANISM].KEY.
func (s settings) scopedKey(key string) string {
	if s.listener == "" {
		return key
	}
	if s.mechanism != "" {
		key = strings.ToLower(s.mechanism) + "." + key
	}
	return listenerPrefix + strings.ToLower(s.listener) + "." + key
}

// effectiveKey returns the most specific form of a key that is set: with the prefix of the listener and the
// mechanism, with that of the listener alone, or else the key itself.
func (s settings) effectiveKey(key string) string {
	for _, name := range []string{s.scopedKey(key), s.withMechanism("").scopedKey(key)} {
		if _, ok := s.props[name]; ok {
			return name
		}
	}
	return key
}

func (s settings) withMechanism(mechanism string) settings {
	s.mechanism = mechanism
	return s
}

// get returns a key's value, or its default if it is not set.
func (s settings) get(key string) string {
	if value, ok := s.props[s.effectiveKey(key)]; ok {
		return strings.TrimSpace(value)
	}
	k, _ := findKey(key)
	return k.Default
}

func (s settings) getList(key string) []string { return splitList(s.get(key), ",") }

// getInt returns a number that checkKeys has validated.
func (s settings) getInt(key string) int64 {
	n, _ := strconv.ParseInt(s.get(key), 10, 64)
	return n
}

func (s settings) errorf(key, format string, args ...any) error {
	return &KeyError{s.effectiveKey(key), fmt.Errorf(format, args...)}
}

func splitList(list, separator string) (items []string) {
	for item := range strings.SplitSeq(list, separator) {
		item = strings.TrimSpace(item)
		if item != "" {
			items = append(items, item)
		}
	}
	return items
}

// maxDocumentBytes bounds key stores, key sets and tokens.
const maxDocumentBytes = 4 << 20

// readRegularFile is readFileOrPipe for regular files only. It rejects pipes and devices, which could block a
// node or be empty on reload.
func readRegularFile(path string) ([]byte, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("%s is not a regular file", path)
	}
	return readFileOrPipe(path)
}

// readFileOrPipe reads a file that may be a pipe, and so may be readable only once. It returns a binary store
// unchanged, and any other file as normalized text.
func readFileOrPipe(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return readStoreOrText(f)
}

func readStoreOrText(r io.Reader) ([]byte, error) {
	data, err := readDocument(r)
	isBinaryStore := bytes.HasPrefix(data, jksMagic) || bytes.HasPrefix(data, jceksMagic) || bytes.HasPrefix(data, asn1Sequence)
	isKerberosFile := bytes.HasPrefix(data, []byte{5}) // a keytab or a ticket cache
	if err != nil || isBinaryStore || isKerberosFile {
		return data, err
	}
	return textfile.Normalize(data)
}

func readDocument(r io.Reader) ([]byte, error) {
	data, err := io.ReadAll(io.LimitReader(r, maxDocumentBytes+1))
	if len(data) > maxDocumentBytes {
		return nil, fmt.Errorf("larger than %d bytes", maxDocumentBytes)
	}
	return data, err
}

// getRanges parses a list of IP addresses and CIDR ranges. A single address becomes a range of one.
func (s settings) getRanges(key string) (ranges []netip.Prefix, _ error) {
	for _, source := range s.getList(key) {
		prefix, err := netip.ParsePrefix(source)
		if addr, addrErr := netip.ParseAddr(source); addrErr == nil {
			prefix, err = addr.Prefix(addr.BitLen())
		}
		if err != nil {
			return nil, s.errorf(key, "%q is neither an IP address nor a CIDR range", source)
		}
		ranges = append(ranges, prefix)
	}
	return ranges, nil
}
