package kerberos

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"os/user"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
)

// TicketCache is the file that kinit writes.
type TicketCache struct {
	Read func() ([]byte, error)
	// Owner, unless it is zero, is the principal that the cache must belong to.
	Owner Principal
}

// DefaultCache returns default_ccache_name, or the usual file if that is unset or only the usual file exists.
func (c Config) DefaultCache() string {
	uid, userName := strconv.Itoa(os.Getuid()), os.Getenv("USER")
	if u, err := user.Current(); err == nil {
		userName = u.Username
	}
	usual := "/tmp/krb5cc_" + uid
	name := strings.NewReplacer("%{uid}", uid, "%{USERID}", uid, "%{euid}", strconv.Itoa(os.Geteuid()), "%{username}", userName,
		"%{TEMP}", os.TempDir()).Replace(cmp.Or(c.setting("default_ccache_name"), usual))
	for _, cache := range []string{name, usual} {
		if _, err := os.Stat(strings.TrimPrefix(cache, "FILE:")); err == nil {
			return cache
		}
	}
	return name
}

func (t TicketCache) open(_ context.Context, cfg Config) (*account, credential, error) {
	granting, err := t.grantingTicket()
	return accountOf(cfg, granting.client, granting.key), granting, err
}

// grantingTicket reads version 4 of the format. The library's reader allocates by unchecked counts.
func (t TicketCache) grantingTicket() (credential, error) {
	data, err := t.Read()
	if err != nil {
		return credential{}, fmt.Errorf("%w; run kinit, or name a keytab", err)
	}
	r := &kbin.Reader{Src: data}
	if r.Int16() != 0x0504 {
		return credential{}, errors.New("the ticket cache has an unknown format")
	}
	r.Span(int(r.Uint16())) // the header
	owner := readPrincipal(r)
	if t.Owner.Realm != "" && t.Owner.String() != owner.String() {
		return credential{}, fmt.Errorf("the ticket cache belongs to %.200q, not to %s", owner, t.Owner)
	}
	for r.Ok() && len(r.Src) > 0 {
		c := credential{client: readPrincipal(r)}
		service := readPrincipal(r)
		c.key.KeyType, c.key.KeyValue = int32(r.Int16()), r.Bytes()
		r.Span(4 + 4) // the times of the login and of the start
		c.expires = time.Unix(int64(r.Uint32()), 0)
		r.Span(4 + 1 + 4) // the end of renewals, and flags
		for range 2 {     // addresses, then authorization data
			for n := r.Int32(); n > 0 && r.Ok(); n-- {
				r.Int16()
				r.Bytes()
			}
		}
		ticket := r.Bytes()
		r.Bytes() // the second ticket
		isGranting := slices.Equal(service.Components, []string{grantingService, owner.Realm})
		if r.Ok() && isGranting && time.Now().Before(c.expires) {
			err = c.ticket.Unmarshal(ticket)
			return c, err
		}
	}
	return credential{}, errors.New("the ticket cache has no valid ticket; run kinit")
}

func readPrincipal(r *kbin.Reader) (p Principal) {
	r.Int32() // the type of the name
	n := r.Int32()
	p.Realm = string(r.Bytes())
	for ; n > 0 && r.Ok(); n-- {
		p.Components = append(p.Components, string(r.Bytes()))
	}
	return p
}
