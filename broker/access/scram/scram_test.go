package scram

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"reflect"
	"strings"
	"testing"

	"github.com/pawlbroker/pawl/broker/metadata"
)

// The exchange is the example of RFC 7677.
func TestKeysVerifyAKnownExchange(t *testing.T) {
	const salt, nonce = "W22ZaJ0SNY7soEsUEjb6gQ==", "rOprNGfwEbeRWgbNEkqO%hvYDpWUa2RaTCAfuxFIlj)hNlF$k0"
	users, err := ParseUsers(`SCRAM-SHA-256=[name=user,password="pencil",salt=`+salt+`]; SCRAM-SHA-512=[name="a,];b", password=x]`, rand.Reader)
	if err != nil || len(users) != 2 || users[1].User != "a,];b" || len(users[1].StoredKey) != 64 {
		t.Fatal(users, err)
	}
	sign := func(key []byte) []byte {
		h := hmac.New(sha256.New, key)
		h.Write([]byte("n=user,r=rOprNGfwEbeRWgbNEkqO,r=" + nonce + ",s=" + salt + ",i=4096,c=biws,r=" + nonce))
		return h.Sum(nil)
	}
	if got := base64.StdEncoding.EncodeToString(sign(users[0].ServerKey)); got != "6rriTRBi23WpRR/wtup+mMhUZUn/dB5nLTJRsjl95G4=" {
		t.Errorf("server signature %s", got)
	}
	proof, _ := base64.StdEncoding.DecodeString("dHzbZapWIk4jUhN+Ute9ytag9zjfMHgsqmmiz7AndVQ=")
	subtle.XORBytes(proof, proof, sign(users[0].StoredKey))
	if sha256.Sum256(proof) != [32]byte(users[0].StoredKey) {
		t.Error("the client's proof is rejected")
	}
}

func TestErrorsOmitThePassword(t *testing.T) {
	for _, fields := range []string{
		"hunter2", "password=hunter2", "name=a", "name=a,password=x,hunter2=y", `name=a,password="hunter2`, "name=a,password=x]hunter2",
		"name=a,password=hunter2,iterations=999999999", "name=a,saltedpassword=hunter2", "name=a,salt=AAAA,saltedpassword=hunter22",
	} {
		if _, err := ParseUsers("SCRAM-SHA-256=["+fields+"]", rand.Reader); err == nil || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%s: %v", fields, err)
		}
	}
}

func FuzzParseUsers(f *testing.F) {
	f.Add("SCRAM-SHA-256=[name=a,salt=AAAA,iterations=4096,saltedpassword=" + strings.Repeat("A", 43) + "=];")
	f.Fuzz(func(t *testing.T, text string) {
		users, _ := ParseUsers(text, rand.Reader)
		for _, u := range users {
			records := []metadata.Record{&u}
			if got, err := metadata.Decode(metadata.Encode(records)); err != nil || !reflect.DeepEqual(got, records) {
				t.Errorf("%v decodes as %v, %v", u, got, err)
			}
		}
	})
}
