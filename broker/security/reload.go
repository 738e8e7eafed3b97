package security

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// reloadInterval is the least time between two reads of a store or key set.
const reloadInterval = time.Second

// Certificate describes the certificate whose expiry makes a store unusable. In a key store that is the
// first of the chain to expire, and in a trust store the last.
type Certificate struct {
	Listener string
	Store    string // "keystore" or "truststore"
	Subject  string
	NotAfter time.Time
	// ReloadError says why the file's current content is not in use, or is empty.
	ReloadError string
}

// material is a decoded store. It is immutable.
type material struct {
	Certificate
	digest [sha256.Size]byte // of the encoded store, to detect a change
	pair   *tls.Certificate  // of a key store
	pool   *x509.CertPool    // of a trust store
}

// reloader keeps a store up to date with its files. It checks them on use, so it needs
// no goroutine. A nil reloader is a store that is not configured.
type reloader struct {
	settings settings
	kind     string   // as in Certificate.Store
	key      string   // the setting that errors name
	inline   string   // PEM text from the configuration, or empty
	paths    []string // the files whose concatenation is the store, if inline is empty
	log      *slog.Logger
	usable   func(*material) error // an additional check of a replacement, or nil

	current atomic.Pointer[material]
	mu      sync.Mutex // held during a reload; guards checked
	checked time.Time  // when the files were last read
}

// newReloader loads a store from the files that fileKeys name or from the PEM text in inlineKeys. It
// returns nil if none of those settings is set.
func newReloader(s settings, kind string, fileKeys, inlineKeys []string, log *slog.Logger) (*reloader, error) {
	r := &reloader{settings: s, kind: kind, log: log, checked: time.Now()}
	// A store is given as files or inline, either globally or with the listener's prefix (own). If the
	// listener has its own store in one form, a global store in the other form is ignored.
	own := func(key string) bool { return s.props[s.scoped(key)] != "" }
	ownFile, ownInline := slices.ContainsFunc(fileKeys, own), slices.ContainsFunc(inlineKeys, own)
	for _, key := range inlineKeys {
		if text := s.get(key); text != "" && (ownInline || !ownFile) {
			r.key, r.inline = key, r.inline+text
		}
	}
	for _, key := range fileKeys {
		if path := s.get(key); path != "" && (ownFile || !ownInline) {
			if r.inline != "" {
				return nil, s.errorf(key, "cannot be combined with %s", s.effective(r.key))
			}
			r.key, r.paths = key, slices.Compact(append(r.paths, path)) // one file may hold both certificate and key
		}
	}
	if r.key == "" {
		return nil, nil
	}
	m, err := r.load(nil)
	if err != nil {
		return nil, s.errorf(r.key, "%w", err)
	}
	r.current.Store(m)
	return r, nil
}

// load reads and decodes the store, without making it current. old is the current material, or nil at the
// first load. It returns old if the content has not changed.
func (r *reloader) load(old *material) (*material, error) {
	data, read := []byte(r.inline), readFile
	if old == nil && r.settings.listener == "" { // a client, which has no listener, may first read from a pipe
		read = readOnce
	}
	for _, path := range r.paths {
		content, err := read(path)
		if err != nil {
			return nil, err
		}
		data = append(data, content...)
	}
	m := &material{digest: sha256.Sum256(data)}
	if old != nil && old.digest == m.digest {
		return old, nil
	}
	s := store{password: r.settings.get("ssl." + r.kind + ".password"), keyPassword: r.settings.get("ssl.key.password"), wantKeys: r.kind == "keystore"}
	if len(r.paths) > 0 {
		s.path = r.paths[len(r.paths)-1] // the key's, if the certificate has its own file
	}
	if err := s.decode(data); err != nil {
		return nil, err
	}
	// limiting is the certificate whose expiry makes the store unusable; see Certificate.
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	limiting := slices.MaxFunc(s.certs, byExpiry)
	if s.wantKeys {
		pair, chain, err := s.keyPair()
		if err != nil {
			return nil, err
		}
		m.pair, limiting = pair, slices.MinFunc(chain, byExpiry)
	} else {
		m.pool = x509.NewCertPool()
		for _, cert := range s.certs {
			m.pool.AddCert(cert)
		}
	}
	m.Certificate = Certificate{Listener: r.settings.listener, Store: r.kind, Subject: subjectOf(limiting), NotAfter: limiting.NotAfter}
	return m, nil
}

// get returns the current material, after reloading the files if reloadInterval has passed. While one caller
// reloads, the others get the previous material without waiting. A nil reloader returns an empty certificate
// and a nil pool, which selects the system's roots.
func (r *reloader) get() *material {
	if r == nil {
		return &material{pair: &tls.Certificate{}}
	}
	if r.mu.TryLock() {
		defer r.mu.Unlock()
		if time.Since(r.checked) >= reloadInterval {
			r.reload()
			r.checked = time.Now()
		}
	}
	return r.current.Load()
}

// reload makes the files' content current if it has changed and is usable. After a failure it keeps the
// previous certificates, records the error in ReloadError, and logs it unless it is the same as last time.
func (r *reloader) reload() {
	old := r.current.Load()
	m, err := r.load(old)
	if err == nil && m != old {
		err = r.checkReplacement(m)
	}
	// material is immutable, so even a change of ReloadError alone needs a copy.
	next, log := *old, r.log.With(slog.String("listener", old.Listener), slog.String("key", r.settings.effective(r.key)))
	switch next.ReloadError = ""; {
	case err != nil:
		if next.ReloadError = err.Error(); next.ReloadError != old.ReloadError {
			log.Error("cannot reload certificates; the previous ones stay in use", slog.Any("err", err))
		}
	case m != old:
		next = *m
		log.Info("reloaded certificates", slog.String("subject", m.Subject), slog.Time("not_after", m.NotAfter))
	}
	r.current.Store(&next)
}

func (r *reloader) checkReplacement(m *material) error {
	switch now := time.Now(); {
	case now.After(m.NotAfter):
		return fmt.Errorf("%s expired at %s", m.Subject, m.NotAfter.Format(time.RFC3339))
	case m.pair != nil && now.Before(m.pair.Leaf.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s", m.pair.Leaf.NotBefore.Format(time.RFC3339))
	case r.usable != nil:
		return r.usable(m)
	}
	return nil
}
