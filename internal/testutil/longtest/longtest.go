// Package longtest keeps the tests that take many seconds out of a plain go test and of make test.
package longtest

import (
	"flag"
	"os"
	"testing"
)

// Enabled reports whether long tests were asked for, by selecting tests with -run or by setting LONG_TESTS.
func Enabled() bool {
	return flag.Lookup("test.run").Value.String() != "" || os.Getenv("LONG_TESTS") != ""
}

// Skip skips the test unless long tests are enabled.
func Skip(t *testing.T) {
	t.Helper()
	if !Enabled() {
		t.Skip("a long test: select it with -run, or set LONG_TESTS=1")
	}
}
