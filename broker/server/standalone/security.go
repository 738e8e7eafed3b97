package standalone

import (
	"context"
	"errors"
	"io/fs"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/pawlbroker/pawl/broker/access/delegation"
	"github.com/pawlbroker/pawl/broker/access/scram"
	"github.com/pawlbroker/pawl/broker/metadata"
	"github.com/pawlbroker/pawl/broker/server/security"
)

// loadSecurity reads the TLS and SASL settings. With a nil store, the result cannot verify SCRAM logins.
func (c *Config) loadSecurity(store *scramStore, dynamic func() security.Properties, log *slog.Logger) (*security.Node, error) {
	settings := c.Node.Broker
	opts := security.Options{
		Properties:      c.Security,
		Dynamic:         dynamic,
		Log:             log,
		Clustered:       !c.Cluster.isSingleNode(c.Node.ID),
		Controllers:     c.Cluster.controllerAddrs(),
		BrokerOnly:      c.Node.Role == metadata.BrokerRole,
		Controller:      c.Node.Role == metadata.ControllerRole,
		DeniesByDefault: settings.Text("authorizer.class.name") != "" && !settings.Bool("allow.everyone.if.no.acl.found"),
	}
	if store != nil {
		opts.SCRAM = store
		opts.CaughtUp = store.node.caughtUp
		if key := settings.Text(delegation.KeyConfig); key != "" {
			opts.Tokens = tokenStore{delegation.Key(key), store.node}
		}
	}
	for user := range strings.SplitSeq(settings.Text("super.users"), ";") {
		opts.SuperUsers = append(opts.SuperUsers, strings.TrimSpace(user))
	}
	for _, l := range c.clientListeners() {
		opts.Listeners = append(opts.Listeners, strings.ToUpper(l.Name))
	}
	return security.New(opts)
}

// startCheck loads the certificates, keytabs and other files of the security settings as the node's next start would.
// The running node keeps their last usable content, which hides a mistake until then.
type startCheck struct {
	mu  sync.Mutex // decoding a key store is costly, so requests take turns
	cfg Config
}

// run accepts a missing file and a wrong password, which are usual just before a restart with a new path or password,
// unless one of the node's certificates for its peers has expired.
func (c *startCheck) run(running []security.Certificate) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	_, err := c.cfg.loadSecurity(&scramStore{node: newObservedNode(c.cfg.Node.ID)}, nil, slog.New(slog.DiscardHandler))
	mayAwaitSettings := errors.Is(err, fs.ErrNotExist) || errors.As(err, new(interface{ IsWrongPassword() }))
	isExpired := func(c security.Certificate) bool {
		return c.Listener == security.PeerLabel && time.Now().After(c.NotAfter)
	}
	if mayAwaitSettings && !slices.ContainsFunc(running, isExpired) {
		return nil
	}
	return err
}

// HTTPTLS returns the TLS configuration of the HTTP server of a broker that has not started.
func (c *Config) HTTPTLS() (*security.TLS, error) {
	node, err := c.loadSecurity(nil, nil, slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	return node.HTTPTLS()
}

// watchNodePassword warns hourly while the password in the node's JAAS entry differs from its user's stored
// SCRAM credential, or that credential was deleted. The JAAS password still admits peers until the nodes
// restart without it.
func (b *Broker) watchNodePassword(ctx context.Context, log *slog.Logger) {
	const checkInterval, warnInterval = time.Second, time.Hour
	var matchedBefore bool // if so, a missing credential was deleted
	var warnedAt time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(checkInterval):
		}
		if !b.node.caughtUp() {
			continue
		}
		state := b.security.Peer.PasswordState() // current, outdated, or without a stored credential
		switch {
		case state == security.PasswordCurrent:
			matchedBefore = true
			warnedAt = time.Time{}
		case (matchedBefore || state == security.PasswordOutdated) && time.Since(warnedAt) >= warnInterval:
			warnedAt = time.Now()
			log.Warn("the password in this node's JAAS entry is not the stored one of its SCRAM user, and both admit peers. " +
				"If the stored one is the old one, run pawl user update. Otherwise restart each node with the new password and previous_password, " +
				"then again without the latter (docs/operations/security.md)")
		}
	}
}

// checkBootstrapUsers warns if a password in text, the value of pawl.bootstrap.scram.users, differs from
// the stored one. The setting applies only to a new cluster, so editing it has no effect.
func (b *Broker) checkBootstrapUsers(ctx context.Context, text string, log *slog.Logger) {
	select {
	case <-ctx.Done():
	case <-b.Ready():
		_, image, _ := b.node.snapshot()
		if users := scram.UsersWithDifferentPassword(text, image); len(users) > 0 {
			log.Warn("pawl.bootstrap.scram.users and KAFKA_CLIENT_PASSWORDS do not change stored SCRAM passwords; run pawl user update, or remove the outdated entries",
				slog.String("users", strings.Join(users, ",")))
		}
	}
}

// Security returns the node's TLS and SASL configuration.
func (b *Broker) Security() *security.Node { return b.security }

// scramStore reads SCRAM credentials from the node's latest metadata image.
type scramStore struct {
	node        *observedNode
	directoryID string // of the node's first data directory; see Decoy
}

// Lookup implements security.SCRAMStore.
func (s scramStore) Lookup(mechanism, user string) (security.SCRAMCredential, bool) {
	_, image, _ := s.node.snapshot()
	for _, m := range []metadata.SCRAMMechanism{metadata.SCRAMSHA256, metadata.SCRAMSHA512} {
		if c, ok := image.SCRAMCredential(user, m); ok && m.String() == mechanism {
			return security.SCRAMCredential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: int(c.Iterations)}, true
		}
	}
	return security.SCRAMCredential{}, false
}

// Decoy implements security.SCRAMStore. It returns a secret from which to derive fake salts for unknown
// users, and a real credential for them to resemble. The secret is made of directory ids, which are random,
// survive restarts and are hidden from unauthenticated clients. A registered id has only 31 random bits, so
// up to three are joined, and a single node adds its full id.
func (s scramStore) Decoy(mechanism string) (secret []byte, template security.SCRAMCredential) {
	_, image, _ := s.node.snapshot()
	for b := range image.Brokers() {
		secret = append(secret, b.Directory[:]...)
		if len(secret) == 3*len(b.Directory) {
			break
		}
	}
	if image.BrokerCount() < 2 {
		secret = append(secret, s.directoryID...)
	}
	for c := range image.SCRAMCredentials() {
		if c.Mechanism.String() == mechanism {
			return secret, security.SCRAMCredential{Salt: c.Salt, Iterations: int(c.Iterations)}
		}
	}
	return secret, template
}
