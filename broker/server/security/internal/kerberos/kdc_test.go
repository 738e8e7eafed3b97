package kerberos

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"reflect"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jcmturner/gokrb5/v8/crypto"
	"github.com/jcmturner/gokrb5/v8/iana/errorcode"
	"github.com/jcmturner/gokrb5/v8/iana/etypeID"
	"github.com/jcmturner/gokrb5/v8/messages"
	"github.com/jcmturner/gokrb5/v8/types"
	"github.com/twmb/franz-go/pkg/kbin"
)

const krb5Conf = `includedir /etc/krb5.conf.d/
[libdefaults]
  # default_realm = OLD
  default_realm = R
  dns_canonicalize_hostname = fallback
  dns_lookup_kdc = false
[realms]
  R = {
    kdc = a.invalid
    auth_to_local_names = {
      kdc = user
    }
    kdc = [::1]:750
  }
[domain_realm]
  .invalid = R
  b.invalid = B
`

func TestConfig(t *testing.T) {
	c := ParseConfig(krb5Conf)
	if got := must(c.kdcsOf(t.Context(), c.DefaultRealm())); !slices.Equal(got, []string{"a.invalid:88", "[::1]:750"}) {
		t.Errorf("the KDCs are %v", got)
	}
	for host, want := range map[string]string{"ab.invalid": "R", "b.invalid": "B", "a.b.invalid": "B", "other": "HOME R"} {
		if got := strings.Join(c.realmsOf(host, "HOME"), " "); got != want {
			t.Errorf("%s is in %q, want %q", host, got, want)
		}
	}
}

// configWith returns a configuration that never uses DNS.
func configWith(kdcs ...string) Config {
	return ParseConfig("[libdefaults]\ndns_lookup_kdc = no\ndns_canonicalize_hostname = no\n[realms]\nR = {\nkdc = " + strings.Join(kdcs, "\nkdc = "))
}

func FuzzConfigText(f *testing.F) {
	f.Add(krb5Conf)
	f.Add("[realms]*\nR =\n{\nkdc* = \"a\"\n}*\n[libdefaults]\nqualify_shortname = \"\"")
	f.Fuzz(func(t *testing.T, text string) {
		c := ParseConfig(text)
		if again := ParseConfig(string(c.Text())); !slices.Equal(again.relations, c.relations) {
			t.Errorf("%q became %q", c.relations, again.relations)
		}
	})
}

// fakeDNS has one host, and counts the queries.
type fakeDNS struct{ queries int }

func (d *fakeDNS) LookupCNAME(context.Context, string) (string, error) {
	d.queries++
	return "Forward.invalid.", nil
}

func (d *fakeDNS) LookupHost(context.Context, string) ([]string, error) {
	d.queries++
	return []string{"127.0.0.2"}, nil
}

func (d *fakeDNS) LookupAddr(context.Context, string) ([]string, error) {
	d.queries++
	return []string{"reverse.invalid."}, nil
}

func TestHostNames(t *testing.T) {
	for _, c := range []struct{ host, settings, want string }{
		{"n", "", "n forward.invalid reverse.invalid"},
		{"n", "dns_canonicalize_hostname = fallback\nrdns = false", "n forward.invalid"},
		{"n", "dns_canonicalize_hostname = false", "n"},
		{"n", "dns_canonicalize_hostname = false\nqualify_shortname = invalid", "n n.invalid"},
		{"forward.invalid", "qualify_shortname = invalid", "forward.invalid reverse.invalid"},
		{"127.0.0.2", "", "127.0.0.2 reverse.invalid"},
	} {
		var dns fakeDNS
		names := ParseConfig("[libdefaults]\n"+c.settings+"\nqualify_shortname = \"\"").namesOf(t.Context(), &dns, c.host)
		names(func(string) bool { return false })
		if dns.queries > 0 {
			t.Errorf("%q: DNS was asked although the first name was known", c)
		}
		if got := strings.Join(slices.Collect(names), " "); got != c.want {
			t.Errorf("%q: got %s", c, got)
		}
	}
}

func TestLoginsInTenMinutes(t *testing.T) {
	for _, c := range []struct {
		keyAge, lifetime time.Duration
		err              error
		want             int
	}{
		{0, time.Hour, nil, 1}, {0, 8 * time.Minute, nil, 3}, {0, 0, errNoKDC, 300},
		{time.Hour, 0, errRejectedKey, 2}, {0, 0, errRejectedKey, 4}, {0, 0, errors.Join(errRejectedKey, errPrimaryRejects), 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			var a account
			logins := 0
			for range 300 {
				_, err := a.grantingTicket(c.keyAge, func() (credential, error) {
					logins++
					return credential{expires: time.Now().Add(c.lifetime)}, c.err
				})
				if err != c.err {
					t.Fatalf("%v: got %v", c, err)
				}
				time.Sleep(2 * time.Second)
			}
			if logins != c.want {
				t.Errorf("%v: got %d logins", c, logins)
			}
		})
	}
}

// rejectingKDC responds to every request with an error code, or never if that is zero.
func rejectingKDC(t *testing.T, code int32) (addr string, requests *atomic.Int32) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	t.Cleanup(func() { clear(accounts.byDigest) }) // another test may get the same port
	rejection := messages.NewKRBError(service.name(), "R", code, "")
	requests = new(atomic.Int32)
	go func() {
		for conn, err := l.Accept(); err == nil; conn, err = l.Accept() {
			requests.Add(1)
			if code != 0 {
				conn.Write(kbin.AppendBytes(nil, must(rejection.Marshal())))
			}
			io.Copy(io.Discard, conn)
			conn.Close()
		}
	}()
	return l.Addr().String(), requests
}

func TestRejectedKeyIsTriedOnceForAllClients(t *testing.T) {
	addr, requests := rejectingKDC(t, errorcode.KDC_ERR_PREAUTH_FAILED)
	for i, key := range []types.EncryptionKey{serviceKey, newKey(aesTypes[0], 'n')} {
		for _, host := range []string{"a", "b", "c"} {
			_, _, err := NewInitiator(configWith(addr), newAcceptor(key).Keytab, "kafka").Authenticate(t.Context(), host)
			wantError(t, err, "login as kafka/host@R: the KDC "+addr)
			wantError(t, err, "outdated")
		}
		if got := int(requests.Load()); got != i+1 {
			t.Errorf("%d logins with %d keys", got, i+1)
		}
	}
}

func TestPrimaryKDCIsAskedOnce(t *testing.T) {
	replica, _ := rejectingKDC(t, errorcode.KDC_ERR_PREAUTH_FAILED)
	for _, key := range []string{"primary_kdc", "master_kdc"} {
		primary, requests := rejectingKDC(t, errorcode.KDC_ERR_PREAUTH_FAILED)
		for _, listed := range []string{replica, primary} {
			_, _, err := newAcceptor(serviceKey).Keytab.open(t.Context(), configWith(listed+"\n"+key+" = "+primary))
			wantError(t, err, "is the primary")
			if got := requests.Swap(0); got != 1 {
				t.Errorf("the %s got %d requests", key, got)
			}
		}
	}
}

func TestNewKeyIsRetriedEarlyOnlyAmongSeveralKDCs(t *testing.T) {
	first, _ := rejectingKDC(t, errorcode.KDC_ERR_PREAUTH_FAILED)
	second, _ := rejectingKDC(t, errorcode.KDC_ERR_PREAUTH_FAILED)
	for _, kdcs := range [][]string{{first}, {first, second}} {
		a, keys := new(account), []types.EncryptionKey{serviceKey}
		_, err := a.grantingTicket(0, func() (credential, error) { return kdcClient{configWith(kdcs...), a}.logIn(t.Context(), service, keys) })
		wantError(t, err, "outdated")
		if isEarly := time.Until(a.retryAt) <= newKeyIntervals[0]; isEarly != (len(kdcs) > 1) {
			t.Errorf("with %d KDCs, the next login is in %v", len(kdcs), time.Until(a.retryAt))
		}
	}
}

func TestRespondingKDCIsRemembered(t *testing.T) {
	silent, _ := rejectingKDC(t, 0)
	unavailable, skipped := rejectingKDC(t, errorcode.KDC_ERR_SVC_UNAVAILABLE)
	working, requests := rejectingKDC(t, errorcode.KDC_ERR_PREAUTH_REQUIRED)
	_, _, err := NewInitiator(configWith(unavailable, silent, working), newAcceptor(serviceKey).Keytab, "kafka").Authenticate(t.Context(), "host")
	wantError(t, err, "the KDC "+working)
	if got := [2]int32{skipped.Load(), requests.Load()}; got != [2]int32{1, 2} {
		t.Errorf("the first and the last KDC got %v requests, want 1 and 2", got)
	}
}

func TestRevokedGrantingTicketIsReplaced(t *testing.T) {
	for code, wantKept := range map[int32]bool{errorcode.KDC_ERR_TGT_REVOKED: false, errorcode.KDC_ERR_S_PRINCIPAL_UNKNOWN: true} {
		addr, _ := rejectingKDC(t, code)
		cfg, keytab := configWith(addr), newAcceptor(serviceKey).Keytab
		a := accountOf(cfg, service, serviceKey)
		a.granting, a.refreshAt, a.retryAt = mint(serviceKey, time.Now()), time.Now().Add(time.Hour), time.Time{}
		_, err := cfg.serviceTicket(t.Context(), nil, keytab, "kafka", "a.invalid")
		wantError(t, err, "kafka/a.invalid@R")
		if _, _, err := keytab.open(t.Context(), cfg); (err == nil) != wantKept {
			t.Errorf("after error %d: got %v", code, err)
		}
	}
}

func TestKeytabPrefersTheExactLetterCase(t *testing.T) {
	other := newKey(aesTypes[0], 'n')
	upper := bytes.Replace(keytabFile(other), []byte("host"), []byte("HOST"), 1)
	for file, want := range map[string]types.EncryptionKey{string(upper): other, string(upper) + string(keytabFile(serviceKey)[2:]): serviceKey} {
		if k, err := NewKeytab(service, content([]byte(file)), discard); !reflect.DeepEqual(k.keys(), []types.EncryptionKey{want}) {
			t.Errorf("got the keys %v, want %v: %v", k.keys(), want, err)
		}
	}
}

// mockKDC responds to one connection with fixed bytes.
func mockKDC(t *testing.T, reply string) (addr string) {
	l := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { l.Close() })
	go func() {
		if conn, err := l.Accept(); err == nil {
			defer conn.Close()
			io.WriteString(conn, reply)
			io.Copy(io.Discard, conn)
		}
	}()
	return l.Addr().String()
}

func TestBadKDCs(t *testing.T) {
	const huge, garbage = "\x7f\xff\xff\xff", "\x00\x00\x00\x01x"
	for want, addrs := range map[string][]string{
		"lists none": nil,
		"exceeds":    {mockKDC(t, huge)},
		"Encoding":   {mockKDC(t, huge), mockKDC(t, garbage)},
	} {
		c := configWith(addrs...)
		_, _, err := NewInitiator(c, newAcceptor(serviceKey).Keytab, "kafka").Authenticate(t.Context(), "host")
		wantError(t, err, want)
	}
}

func cacheFile(c credential) []byte {
	b := []byte{5, 4, 0, 0}
	for _, p := range []Principal{alice, alice, {[]string{grantingService, "R"}, "R"}} {
		b = kbin.AppendBytes(kbin.AppendInt64(b, int64(len(p.Components))), []byte(p.Realm))
		for _, part := range p.Components {
			b = kbin.AppendBytes(b, []byte(part))
		}
	}
	b = kbin.AppendBytes(kbin.AppendInt16(b, int16(c.key.KeyType)), c.key.KeyValue)
	b = kbin.AppendUint32(kbin.AppendInt64(b, 0), uint32(c.expires.Unix()))
	return kbin.AppendBytes(kbin.AppendBytes(append(b, make([]byte, 17)...), must(c.ticket.Marshal())), nil)
}

func TestTicketCache(t *testing.T) {
	valid := content(cacheFile(mint(serviceKey, time.Now())))
	if err := logIn(newAcceptor(serviceKey), must(TicketCache{valid, alice}.grantingTicket())); err != nil {
		t.Errorf("the cached ticket: %v", err)
	}
	_, err := TicketCache{valid, service}.grantingTicket()
	wantError(t, err, "belongs to")
	_, err = TicketCache{Read: content(cacheFile(mint(serviceKey, time.Now().Add(-2*time.Hour))))}.grantingTicket()
	wantError(t, err, "run kinit")
}

func FuzzFiles(f *testing.F) {
	f.Add([]byte(krb5Conf))
	f.Add(keytabFile(serviceKey, serviceKey)[:100])
	f.Add(cacheFile(mint(serviceKey, time.Now())))
	f.Fuzz(func(t *testing.T, file []byte) {
		if realm := ParseConfig(string(file)).DefaultRealm(); !strings.Contains(string(file), realm) {
			t.Errorf("the realm %q is not in the file", realm)
		}
		if _, err := NewKeytab(service, content(file), discard); err != nil && strings.Contains(err.Error(), "kkkk") {
			t.Errorf("the error has a key: %v", err)
		}
		if _, err := configWith().serviceTicket(t.Context(), nil, TicketCache{Read: content(file)}, "kafka", "host"); err == nil {
			t.Error("got a ticket without a KDC")
		}
	})
}

func TestReplyMustMatchItsRequest(t *testing.T) {
	const usage = 3
	key := types.EncryptionKey{KeyType: etypeID.AES128_CTS_HMAC_SHA1_96, KeyValue: make([]byte, 16)}
	req := messages.KDCReqBody{Nonce: 1, Realm: "R", SName: Principal{Components: []string{"kafka", "host"}}.name()}
	for _, c := range []struct {
		nonce                           int
		user, clientRealm, serviceRealm string
		want                            bool
	}{{1, "Alice", "R", "R", true}, {2, "alice", "R", "R", false}, {1, "bob", "R", "R", false}, {1, "alice", "B", "R", false}, {1, "alice", "R", "B", false}} {
		part := messages.EncKDCRepPart{Key: key, Nonce: c.nonce, SName: req.SName, SRealm: c.serviceRealm}
		reply := messages.KDCRepFields{CName: Principal{Components: []string{c.user}}.name(), CRealm: c.clientRealm}
		reply.EncPart = must(crypto.GetEncryptedData(must(part.Marshal()), key, usage, 1))
		if _, err := openReply(Principal{[]string{"alice"}, "R"}, req, reply, usage, key); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
