package properties

import (
	"fmt"
	"strings"
	"testing"
	"unicode/utf8"
)

func TestOversizedLineIsNamed(t *testing.T) {
	_, err := Parse(strings.NewReader("a=1\nb="+strings.Repeat("x", 2<<20)), "file")
	if want := "file:2: the line is longer than 1 MiB"; fmt.Sprint(err) != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func FuzzFormat(f *testing.F) {
	for _, value := range []string{"", "  =a", `C:\users\`, "a\r\nb=c\n", "\t\f\x00é😀", "\ufeff#"} {
		f.Add(value)
	}
	f.Fuzz(func(t *testing.T, value string) {
		entries, err := Parse(strings.NewReader(Format(map[string]string{"a": value, "b": "1"})), "file")
		if err != nil || len(entries) != 2 {
			t.Fatalf("got %q, %v", entries, err)
		}
		if want := strings.TrimRight(value, " \t"); utf8.ValidString(value) && entries[0].Value != want {
			t.Errorf("got %q, want %q", entries[0].Value, want)
		}
	})
}
