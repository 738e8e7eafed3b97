package quota

import (
	"fmt"
	"math"
	"strings"
	"testing"
	"time"

	"github.com/pawlbroker/pawl/broker/clock"
	"github.com/pawlbroker/pawl/broker/metadata"
)

var (
	absent   = metadata.QuotaName{}
	fallback = metadata.QuotaName{Present: true, Default: true}
	named    = metadata.QuotaName{Present: true, Name: "x"}
)

func withQuota(t *testing.T, m metadata.Image, user, id metadata.QuotaName, rate float64) metadata.Image {
	q := &metadata.ClientQuota{Entity: metadata.QuotaEntity{User: user, ClientID: id}, Key: Produce.String(), ValueBits: math.Float64bits(rate)}
	m, _, err := metadata.Apply(m, 1, []metadata.Record{q})
	if err != nil {
		t.Fatal(err)
	}
	return m
}

func TestMostSpecificQuotaApplies(t *testing.T) {
	var m metadata.Image
	c := Clients{Burst: [NumKinds]time.Duration{time.Second}}
	for i, e := range [][2]metadata.QuotaName{
		{absent, fallback}, {absent, named}, {fallback, absent}, {fallback, fallback}, {fallback, named}, {named, absent}, {named, fallback}, {named, named},
	} {
		m = withQuota(t, m, e[0], e[1], float64(1+i))
		account := func(user, id string) *Account { return c.Accounts(m.Quotas(), Client{user, id}, 0)[Produce] }
		a := account("x", "x")
		if a.BurstUnits() != int64(1+i) || (a == account("y", "x")) != (e[0] == absent) || (a == account("x", "y")) != (e[1] == absent) {
			t.Errorf("%v: rate %d, want %d, shared only across an absent component", e, a.BurstUnits(), 1+i)
		}
	}
}

func TestDebtIsRepaidAtTheNewRate(t *testing.T) {
	var c Clients
	account := func(rate float64) *Account {
		return c.Accounts(withQuota(t, metadata.Image{}, fallback, absent, rate).Quotas(), Client{}, 0)[Produce]
	}
	account(1).Charge(1000, 0)
	if got := account(500).Debt(0); got != 2*time.Second {
		t.Errorf("debt of %v, want 2s", got)
	}
	if account(1).Charge(math.MaxInt64, 0); account(1).Debt(0) != maxDebt {
		t.Errorf("debt of %v, want the maximum", account(1).Debt(0))
	}
}

func TestAccountsAreBounded(t *testing.T) {
	var c Clients
	quotas, long := withQuota(t, metadata.Image{}, absent, fallback, 1).Quotas(), strings.Repeat("x", 1<<15)
	limit := maxTableBytes / len(long)
	for i := range 2 * limit {
		c.Accounts(quotas, Client{ID: fmt.Sprint(i, long)}, 0)[Produce].Charge(1, 0)
	}
	if len(c.accounts) > limit+1 || len(c.accountsByClient) > limit+1 {
		t.Errorf("%d accounts and %d clients, want at most %d", len(c.accounts), len(c.accountsByClient), limit+1)
	}
	if c.Accounts(quotas, Client{}, clock.Instant(time.Hour)); len(c.accounts) != 1 {
		t.Errorf("%d accounts after an idle hour", len(c.accounts))
	}
}

func TestFullTableKeepsUsersApart(t *testing.T) {
	var c Clients
	quotas, long := withQuota(t, metadata.Image{}, fallback, fallback, 1).Quotas(), strings.Repeat("x", 1<<15)
	for i := range 2 * maxTableBytes / len(long) {
		c.Accounts(quotas, Client{"alice", fmt.Sprint(i, long)}, 0)[Produce].Charge(1, 0)
	}
	if debt := c.Accounts(quotas, Client{"bob", "app"}, 0)[Produce].Debt(0); debt != 0 {
		t.Errorf("bob inherits a debt of %v", debt)
	}
}
