package terminal

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"
)

func escape(parts ...string) string {
	var out bytes.Buffer
	e := &escaper{out: &out}
	for _, part := range parts {
		e.Write([]byte(part)) // a buffer does not fail
	}
	return out.String()
}

func TestEscapes(t *testing.T) {
	for _, c := range []struct{ text, stream, quoted string }{
		{`CN=a\,b "é" 日本`, `CN=a\,b "é" 日本`, `CN=a\,b "é" 日本`},
		{"a\tb\n", "a\tb\n", `"a\tb\n"`},
		{"\x1b[2J\r\x7f", `\u001b[2J\u000d\u007f`, `"\x1b[2J\r\x7f"`},
		{"\u009b\u202e", `\u009b\u202e`, `"\u009b\u202e"`},
		{"\x9b\xff.", `\x9b\xff.`, `"\x9b\xff."`},
	} {
		if stream, quoted := escape(c.text), Quote(c.text); stream != c.stream || quoted != c.quoted {
			t.Errorf("%q: got %s and %s, want %s and %s", c.text, stream, quoted, c.stream, c.quoted)
		}
	}
}

func FuzzEscaper(f *testing.F) {
	f.Add("a\xc2", "\x9b\x7f")
	f.Add("\xe6\x97", "\xa5\u202e")
	f.Fuzz(func(t *testing.T, first, second string) {
		text := first + second + "\n"
		got := escape(first, second, "\n")
		if got != escape(text) {
			t.Errorf("%q depends on how it is split", got)
		}
		if !utf8.ValidString(got) || strings.ContainsFunc(got, func(r rune) bool { return unicode.IsControl(r) && r != '\t' && r != '\n' }) {
			t.Errorf("%q has control characters", got)
		}
		encoded, _ := json.Marshal(text) // any string can be encoded
		var decoded string
		if err := json.Unmarshal([]byte(escape(string(encoded))), &decoded); err != nil || utf8.ValidString(text) && decoded != text {
			t.Errorf("JSON for %q becomes %q, %v", text, decoded, err)
		}
	})
}
