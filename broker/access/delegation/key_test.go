package delegation

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func FuzzVerify(f *testing.F) {
	const key, id = Key("key"), "AAAAAAAAAAAAAAAAAAAAAA"
	valid := key.HMAC(id)
	for _, seed := range [][]byte{nil, valid, valid[1:], []byte(id), Key("other").HMAC(id), bytes.Replace(valid, []byte("AAA"), []byte("ABA"), 1)} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, secret []byte) {
		want := ""
		if bytes.Equal(secret, valid) {
			want = id
		}
		renew, expire := &kmsg.RenewDelegationTokenRequest{HMAC: secret}, &kmsg.ExpireDelegationTokenRequest{HMAC: secret}
		if key.Verify(renew); string(renew.HMAC) != want {
			t.Errorf("the request names token %q, want %q", renew.HMAC, want)
		}
		if Key("").Verify(expire); expire.HMAC != nil {
			t.Errorf("without a key, the request keeps %q", expire.HMAC)
		}
	})
}
