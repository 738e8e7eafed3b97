package dev

import (
	"os"
	"path/filepath"
	"testing"
)

func TestSecureKeepsCredentialsBetweenRuns(t *testing.T) {
	dir := t.TempDir()
	read := func(path string) string {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	run := func(listen string) (ca, password string) {
		files, err := secureNodes([]node{{Listen: listen}}, dir)
		if err != nil {
			t.Fatal(err)
		}
		return read(files.CA), read(files.Password)
	}
	ca, password := run("127.0.0.1:9092")
	if nextCA, next := run("localhost:9093"); nextCA != ca || next != password {
		t.Error("valid credentials were replaced")
	}
	if nextCA, next := run("other.example:9092"); nextCA == ca || next != password {
		t.Error("a new host must replace the certificates and keep the password")
	}
	for _, name := range []string{"node.pem", "admin.password", "server.properties", "client.properties", "kcat.conf", "kcat.password"} {
		if info, err := os.Stat(filepath.Join(dir, "security", name)); err != nil || info.Mode()&0o077 != 0 {
			t.Errorf("%s is missing or readable by others: %v", name, err)
		}
	}
}
