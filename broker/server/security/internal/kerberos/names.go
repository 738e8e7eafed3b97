package kerberos

// This file finds the principals that a host may have, and the KDCs of a realm.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"net"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const qualifyKey = "qualify_shortname"

// resolver is the part of net.Resolver that canonicalizes host names.
type resolver interface {
	LookupCNAME(ctx context.Context, host string) (string, error)
	LookupHost(ctx context.Context, host string) ([]string, error)
	LookupAddr(ctx context.Context, addr string) ([]string, error)
}

func normalHost(host string) string { return strings.ToLower(strings.TrimSuffix(host, ".")) }

// namesOf yields the names under which a KDC may know a host. DNS is not authenticated, so it is asked only once the
// name as given has failed.
func (c Config) namesOf(ctx context.Context, dns resolver, host string) iter.Seq[string] {
	return func(yield func(string) bool) {
		seen := map[string]bool{"": true}
		try := func(name string) (more bool) {
			name = normalHost(name)
			isNew := !seen[name]
			seen[name] = true
			return !isNew || yield(name)
		}
		if !try(host) {
			return
		}
		if !c.isOff("dns_canonicalize_hostname") {
			if !try(canonicalName(ctx, dns, host)) || (!c.isOff("rdns") && !try(reverseName(ctx, dns, host))) {
				return
			}
		}
		if !strings.ContainsAny(host, ".:") {
			try(host + "." + c.shortNameDomain())
		}
	}
}

// canonicalName and reverseName return "" if there is no such name.
func canonicalName(ctx context.Context, dns resolver, host string) (name string) {
	if net.ParseIP(host) == nil {
		name, _ = dns.LookupCNAME(ctx, host)
	}
	return name
}

func reverseName(ctx context.Context, dns resolver, host string) string {
	addrs, _ := dns.LookupHost(ctx, host)
	if len(addrs) == 0 {
		return ""
	}
	names, _ := dns.LookupAddr(ctx, addrs[0])
	return cmp.Or(names...)
}

var searchDomain = regexp.MustCompile(`(?m)^(?:search|domain)[ \t]+(\S+)`)

// shortNameDomain returns qualify_shortname, which defaults to the machine's first search domain.
func (c Config) shortNameDomain() (domain string) {
	if values := c.values("libdefaults", "", qualifyKey); values != nil {
		return values[0]
	}
	text, _ := os.ReadFile("/etc/resolv.conf") // not every system has it
	for _, m := range searchDomain.FindAllSubmatch(text, -1) {
		domain = string(m[1]) // the last line counts
	}
	return domain
}

// realmsOf returns the most specific entry of domain_realm for a host, or else the client's realm and the default one.
func (c Config) realmsOf(host, home string) []string {
	for i := range len(host) {
		isBoundary := i == 0 || host[i] == '.' || host[i-1] == '.'
		if realms := c.values("domain_realm", "", host[i:]); isBoundary && realms != nil {
			return realms[:1]
		}
	}
	return slices.Compact([]string{home, cmp.Or(c.DefaultRealm(), home)})
}

// addresses returns the values of one of kdcKeys, each with a port.
func (c Config) addresses(realm, key string) (addrs []string) {
	for _, addr := range c.values("realms", realm, key) {
		if _, _, err := net.SplitHostPort(addr); err != nil {
			addr = net.JoinHostPort(strings.Trim(addr, "[]"), "88")
		}
		addrs = append(addrs, addr)
	}
	return addrs
}

func (c Config) primariesOf(realm string) []string {
	return append(c.addresses(realm, "primary_kdc"), c.addresses(realm, "master_kdc")...)
}

func (c Config) kdcsOf(ctx context.Context, realm string) (addrs []string, err error) {
	addrs, err = c.addresses(realm, "kdc"), errors.New("dns_lookup_kdc is off")
	if addrs == nil && !c.isOff("dns_lookup_kdc") {
		var records []*net.SRV
		_, records, err = net.DefaultResolver.LookupSRV(ctx, "kerberos", "tcp", realm+".")
		for _, r := range records {
			addrs = append(addrs, net.JoinHostPort(r.Target, strconv.Itoa(int(r.Port))))
		}
	}
	switch {
	case addrs != nil:
		return addrs, nil
	case c.missingDir != "":
		return nil, fmt.Errorf("krb5.conf lists none, and its includedir %s does not exist; %v", c.missingDir, err)
	}
	return nil, fmt.Errorf("krb5.conf lists none; %v", err)
}
