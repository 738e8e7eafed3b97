package cli

// This file reads password files. The password is a file's first line.

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"math"
	"os"

	"github.com/pawlbroker/pawl/broker/server/security"
	"github.com/pawlbroker/pawl/internal/textfile"
)

const passwordFileKey = "sasl.password.location"

// readPasswordLine returns the first line of a text, which is longer than maxBytes if it was truncated.
func readPasswordLine(r io.Reader, maxBytes int64) (string, error) {
	line, err := bufio.NewReader(io.LimitReader(textfile.NewReader(r), maxBytes+1)).ReadString('\n')
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return textfile.FirstLine(line), err
}

// choosePassword removes sasl.password.location if the same file, or the same command line, has another password.
func (c clientConfig) choosePassword() {
	if c[passwordFileKey] == "" || c[passwordKey]+security.JAASOptions(c[jaasKey])["password"] == "" {
		return
	}
	delete(c, passwordFileKey)
	if c[passwordKey] == "" {
		delete(c, userKey)
	}
}

// readPassword replaces sasl.password.location by the password in that file.
func (c clientConfig) readPassword() error {
	path := c[passwordFileKey]
	delete(c, passwordFileKey)
	if path == "" {
		return nil
	}
	content, err := os.ReadFile(path)
	if err != nil { // without the path, which may be a password given by mistake
		return Usage("%s: %v", passwordFileKey, errors.Unwrap(err))
	}
	line, err := readPasswordLine(bytes.NewReader(content), math.MaxInt32) // another cluster may take a long token
	if err != nil {
		return Usage("%s: %v", passwordFileKey, err)
	}
	if line == "" && c.protocol().SASL() && c.loginKind() == "password" {
		return Usage("%s: the file is empty, or begins with an empty line", passwordFileKey)
	}
	c[passwordKey] = line
	return nil
}
