package properties

import (
	"fmt"
	"strings"
	"testing"
)

func TestOversizedLineIsNamed(t *testing.T) {
	_, err := Parse(strings.NewReader("a=1\nb="+strings.Repeat("x", 2<<20)), "file")
	if want := "file:2: the line is longer than 1 MiB"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}
