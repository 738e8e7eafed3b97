package security

import (
	"os"
	"path/filepath"
	"testing"
)

func TestOnlyTextFilesAreNormalized(t *testing.T) {
	for content, want := range map[string]string{
		"\ufeff// comment\rKafkaServer {};": "// comment\nKafkaServer {};",
		"\xff\xfe{\x00}\x00":                "{}",
		"\x30\x82\r\n":                      "\x30\x82\r\n",
		"\xfe\xed\xfe\xed\r\n":              "\xfe\xed\xfe\xed\r\n",
	} {
		path := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := readRegularFile(path); err != nil || string(got) != want {
			t.Errorf("%q: got %q, %v; want %q", content, got, err, want)
		}
	}
}
