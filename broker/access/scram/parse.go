package scram

import (
	"crypto/pbkdf2"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/internal/textfile"
)

const (
	saltBytes         = 32
	maxBootstrapUsers = 100

	// fieldSyntax matches key=value or key="value". Its groups are the key, the quoted value and the
	// unquoted value, so one of the last two is empty.
	fieldSyntax = `\s*(\w+)=(?:"([^"]*)"|([^",\]]*))`
)

var (
	fieldPattern = regexp.MustCompile(fieldSyntax)
	// entryPattern matches the first entry of a text with its separator. Group 1 is the size of the hash in
	// bits, and group 2 the fields between the brackets.
	entryPattern = regexp.MustCompile(`^SCRAM-SHA-(256|512)=\[(` + fieldSyntax + `(?:,` + fieldSyntax + `)*)\]\s*(?:;\s*|$)`)
)

// ParseUsers reads credentials in the syntax of kafka-storage's --add-scram, separated by
// semicolons:
//
//	SCRAM-SHA-256=[name=alice,password="a,b"];SCRAM-SHA-512=[name=bob,iterations=8192,salt=BASE64,saltedpassword=BASE64]
//
// Missing salts are read from random. Errors never quote the text.
func ParseUsers(text string, random io.Reader) (users []metadata.SCRAMCredential, err error) {
	for text = strings.TrimSpace(text); text != ""; {
		match := entryPattern.FindStringSubmatch(text)
		if match == nil {
			return nil, fmt.Errorf("entry %d: want SCRAM-SHA-256=[name=NAME,password=PASSWORD], or the same with SCRAM-SHA-512, separated by semicolons", len(users)+1)
		}
		if len(users) == maxBootstrapUsers {
			return nil, fmt.Errorf("more than %d entries", maxBootstrapUsers)
		}
		user, err := parseUser(mechanismOf(match[1]), match[2], random)
		if err != nil {
			return nil, fmt.Errorf("entry %d: %w", len(users)+1, err)
		}
		users = append(users, user)
		text = text[len(match[0]):]
	}
	return users, nil
}

// UsersWithDifferentPassword returns the users whose password in text does not match their credential in the
// image. text must be valid for ParseUsers. Users without a stored credential are skipped.
func UsersWithDifferentPassword(text string, image metadata.Image) (users []string) {
	for {
		text = strings.TrimSpace(text)
		match := entryPattern.FindStringSubmatch(text)
		if match == nil {
			return users
		}
		text = text[len(match[0]):]

		mechanism := mechanismOf(match[1])
		// This parse is only for the user name. The dummy salt keeps it from needing a random source.
		entry, _ := parseUser(mechanism, match[2]+",salt=AAAA", nil)
		stored, ok := image.SCRAMCredential(entry.User, mechanism)
		if !ok {
			continue
		}
		// Derive the key again with the stored salt and iterations. Later fields replace earlier ones.
		withStoredSalt := fmt.Sprintf("%s,salt=%s,iterations=%d", match[2], base64.StdEncoding.EncodeToString(stored.Salt), stored.Iterations)
		derived, _ := parseUser(mechanism, withStoredSalt, nil)
		if !slices.Equal(derived.StoredKey, stored.StoredKey) && !slices.Contains(users, derived.User) {
			users = append(users, derived.User)
		}
	}
}

func mechanismOf(bits string) metadata.SCRAMMechanism {
	if bits == "512" {
		return metadata.SCRAMSHA512
	}
	return metadata.SCRAMSHA256
}

// parseUser builds a credential from the fields between the brackets of one entry. If a field is repeated,
// the last value wins. It reads from random only for a password without a salt.
func parseUser(mechanism metadata.SCRAMMechanism, text string, random io.Reader) (zero metadata.SCRAMCredential, err error) {
	var (
		name, password       string
		salt, saltedPassword []byte
		iterations           int64 = minIterations
	)
	for _, field := range fieldPattern.FindAllStringSubmatch(text, -1) {
		key := field[1]
		value := field[2] + field[3] // quoted or unquoted; the other is empty
		switch key {
		case "name":
			name = value
		case "password":
			password = textfile.FirstLine(value) // a variable or a config provider may have inserted a file
		case "iterations":
			iterations, err = strconv.ParseInt(value, 10, 32)
		case "salt":
			salt, err = base64.StdEncoding.DecodeString(value)
		case "saltedpassword":
			saltedPassword, err = base64.StdEncoding.DecodeString(value)
		default:
			return zero, errors.New("unknown field; want name, password, iterations, salt or saltedpassword")
		}
		if err != nil {
			return zero, fmt.Errorf("malformed %s", key)
		}
	}
	if err := checkIterations(int32(iterations)); err != nil {
		return zero, err
	}

	newHash := hashFuncOf(mechanism)
	size := newHash().Size()
	// A salted password of the right size is used as it is. A plain password is salted here. Having both,
	// or neither, is an error.
	switch {
	case password == "" && len(saltedPassword) == size:
	case password == "" || saltedPassword != nil:
		return zero, fmt.Errorf("want either a password or a saltedpassword of %d bytes", size)
	default:
		if salt == nil {
			salt = make([]byte, saltBytes)
			if _, err := io.ReadFull(random, salt); err != nil {
				return zero, err
			}
		}
		if saltedPassword, err = pbkdf2.Key(newHash, password, salt, int(iterations), size); err != nil {
			return zero, err
		}
	}
	return NewCredential(name, mechanism, int32(iterations), salt, saltedPassword)
}
