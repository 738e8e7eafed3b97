package avro

import (
	"testing"

	twmb "github.com/twmb/avro"
)

func TestNamesAgreeWithAnotherLibrary(t *testing.T) {
	for _, name := range []string{"a", "_1", "1a", "a-b", "a b", "größe", "a٣", "٣", "𐐀", "a\xff", "$"} {
		if got, err := isValidName(name), twmb.JavaNaming(name); got != (err == nil) {
			t.Errorf("%q: valid is %t, but twmb/avro says %v", name, got, err)
		}
	}
}
