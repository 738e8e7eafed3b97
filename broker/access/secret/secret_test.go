package secret

import (
	"bytes"
	"hash/crc32"
	"slices"
	"testing"
)

func FuzzRedact(f *testing.F) {
	f.Add([]byte("before"), []byte("a key"), []byte("after"))
	f.Add([]byte(marker+"\x10"), bytes.Repeat([]byte{1}, MaxBytes), []byte(marker))
	f.Add(Append(nil, []byte("another")), []byte{}, []byte{})
	f.Fuzz(func(t *testing.T, before, key, after []byte) {
		key = bytes.ReplaceAll(key[:min(len(key), MaxBytes)], []byte(marker), nil)
		data := slices.Concat(before, Append(nil, key), after)
		redacted := Redact(data)
		if got, _, ok := Cut(data[len(before):]); !ok || !bytes.Equal(got, key) {
			t.Fatalf("the original has %q, want %q", got, key)
		}
		if got, _, _ := Cut(redacted[len(before):]); !bytes.Equal(got, make([]byte, len(key))) {
			t.Fatalf("redacted to %q", got)
		}
		if crc32.ChecksumIEEE(redacted) != crc32.ChecksumIEEE(data) {
			t.Fatal("the checksum depends on the secret")
		}
		for end := range min(len(data), 500) {
			if at := NextBoundary(data, end); !bytes.Equal(slices.Concat(Redact(data[:at]), Redact(data[at:])), redacted) {
				t.Fatalf("a split at %d changes the redaction", at)
			}
		}
	})
}
