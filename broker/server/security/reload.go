package security

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"
)

// This file reloads TLS key stores and trust stores, both called stores here, when their files or dynamic settings
// change. Certificates can thus be replaced without a restart.

// reloadInterval is the least time between two reads of a store or key set.
const reloadInterval = time.Second

// Certificate describes the certificate whose expiry makes a store unusable. In a key store that is the
// first of the chain to expire, and in a trust store the last.
type Certificate struct {
	Listener  string
	Store     string // "keystore" or "truststore"
	Subject   string
	NotAfter  time.Time
	NotBefore time.Time
	// ReloadError says why the file's current content is not in use, or is empty.
	ReloadError string
}

// loadedStore is a decoded store. It is immutable.
type loadedStore struct {
	Certificate
	digest [sha256.Size]byte // of the encoded store and its passwords, to detect a change
	pair   *tls.Certificate  // of a key store
	pool   *x509.CertPool    // of a trust store
}

// reloader keeps a store up to date with its files. It checks them on use, so it needs
// no goroutine. A nil reloader is a store that is not configured.
type reloader struct {
	storeSource // in the static configuration
	settings    settings
	kind        string // as in Certificate.Store
	log         *slog.Logger
	validate    func(*loadedStore) error // an additional check of a replacement, or nil

	current     atomic.Pointer[loadedStore]
	mu          sync.Mutex // held during a reload; guards the fields below
	lastCheck   time.Time  // when the files were last read
	lastDynamic Properties // the dynamic settings at that time

	warnOfLocation sync.Once
}

// storeSource says where a store is. It is zero for a store that is not configured.
type storeSource struct {
	settingKey string   // the setting that errors name
	inline     string   // PEM text from the configuration, or empty
	paths      []string // the files whose concatenation is the store, after inline
}

// storeForms has the settings of each form in which a kind of store can be given: as PEM text, as librdkafka's files, as
// Java's file or, for a client, as librdkafka's PEM text.
var storeForms = map[string][][]string{
	"keystore": {{"ssl.keystore.certificate.chain", "ssl.keystore.key"}, {"ssl.certificate.location", "ssl.key.location"}, {"ssl.keystore.location"},
		{"ssl.certificate.pem", "ssl.key.pem"}},
	"truststore": {{"ssl.truststore.certificates"}, {"ssl.ca.location"}, {"ssl.truststore.location"}, {"ssl.ca.pem"}},
}

const inlineForm = 0 // an index in storeForms

// pemOverriddenBy has the settings that take the place of librdkafka's PEM text, in a file that several clients share. The
// text cannot be combined with a binary store or with a second private key.
var pemOverriddenBy = map[string][]string{
	"ssl.ca.pem":          {"ssl.truststore.location", "ssl.truststore.certificates"},
	"ssl.certificate.pem": {"ssl.keystore.location", "ssl.keystore.certificate.chain", "ssl.certificate.location"},
	"ssl.key.pem":         {"ssl.keystore.location", "ssl.keystore.key", "ssl.key.location"},
}

func findStore(s settings, kind string) (source storeSource, err error) {
	// If the listener has its own store in one form, a global store in another form is ignored.
	isSetForListener := func(form []string) bool {
		return slices.ContainsFunc(form, func(key string) bool { return s.props[s.scopedKey(key)] != "" })
	}
	isSet := func(key string) bool { return s.get(key) != "" }
	hasOwnStore := slices.ContainsFunc(storeForms[kind], isSetForListener)
	for i, form := range storeForms[kind] {
		isTaken := source.inline != "" || (source.paths != nil && s.listener != "") // a client may combine files
		for _, key := range form {
			switch value := s.get(key); {
			case value == "", hasOwnStore && !isSetForListener(form), slices.ContainsFunc(pemOverriddenBy[key], isSet):
				continue
			case s.listener == "" && strings.HasSuffix(key, ".pem"): // librdkafka combines these with its files
				source.inline += value
			case isTaken:
				return source, s.errorf(key, "cannot be combined with %s", s.effectiveKey(source.settingKey))
			case i == inlineForm:
				source.inline += value
			default:
				source.paths = slices.Compact(append(source.paths, value)) // one file may hold both certificate and key
			}
			source.settingKey = key
		}
	}
	return source, nil
}

// newReloader loads a store. It returns nil if none is configured.
func newReloader(s settings, kind string, log *slog.Logger) (*reloader, error) {
	source, err := findStore(s, kind)
	if err != nil || source.settingKey == "" {
		return nil, err
	}
	r := &reloader{storeSource: source, settings: s, kind: kind, log: log, lastCheck: time.Now()}
	m, err := r.load(nil, nil)
	if err != nil {
		return nil, s.errorf(r.settingKey, "%w", err)
	}
	r.current.Store(m)
	return r, nil
}

func (r *reloader) readFile(path string, isFirstLoad bool) ([]byte, error) {
	switch {
	case !slices.Contains(r.paths, path):
		return r.settings.readDynamicStore(path)
	case r.settings.packedFile != nil:
		return r.settings.packedFile(path)
	case isFirstLoad && r.settings.listener == "": // a client, which has no listener, may first read from a pipe
		return readFileOrPipe(path)
	}
	return readRegularFile(path)
}

// load reads and decodes the store under the given dynamic settings, without making it current. old is the current
// store, or nil at the first load. It returns old if the content and the passwords have not changed.
func (r *reloader) load(old *loadedStore, dynamic Properties) (*loadedStore, error) {
	effective := r.settings
	effective.props = maps.Clone(effective.props)
	maps.Copy(effective.props, dynamic)
	source, err := findStore(effective, r.kind)
	if err != nil {
		return nil, err
	}
	s := store{
		password:    effective.get("ssl." + r.kind + ".password"),
		keyPassword: effective.get("ssl.key.password"),
		isKeyStore:  r.kind == "keystore",
	}
	data := []byte(source.inline)
	for _, path := range source.paths {
		content, err := r.readFile(path, old == nil)
		if err != nil {
			return nil, err
		}
		data = append(data, content...)
		s.path = path // the last is the key's, if the certificate has its own file
	}
	loaded := &loadedStore{digest: sha256.Sum256(fmt.Appendf(nil, "%q%q%s", s.password, s.keyPassword, data))}
	if old != nil && old.digest == loaded.digest {
		return old, nil
	}
	if err := s.decode(data); err != nil {
		return nil, err
	}
	// limiting is the certificate whose expiry makes the store unusable; see Certificate.
	byExpiry := func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) }
	limiting := slices.MaxFunc(s.certs, byExpiry)
	if s.isKeyStore {
		pair, chain, err := s.keyPair()
		if err != nil {
			return nil, err
		}
		loaded.pair = pair
		limiting = slices.MinFunc(chain, byExpiry)
	} else {
		loaded.pool = x509.NewCertPool()
		for _, cert := range s.certs {
			loaded.pool.AddCert(cert)
		}
	}
	loaded.Certificate = Certificate{
		Listener:  r.settings.listener,
		Store:     r.kind,
		Subject:   subjectOf(limiting),
		NotAfter:  limiting.NotAfter,
		NotBefore: limiting.NotBefore,
	}
	return loaded, nil
}

// get returns the current store, after reloading the files if reloadInterval has passed or a dynamic setting has changed.
// Without dynamic settings, other callers meanwhile get the previous store. A nil reloader returns an empty certificate
// and a nil pool, which selects the system's roots.
func (r *reloader) get() *loadedStore {
	if r == nil {
		return &loadedStore{pair: &tls.Certificate{}}
	}
	if len(r.settings.dynamicValues()) > 0 { // a replaced store must not serve even one more connection
		r.mu.Lock()
	} else if !r.mu.TryLock() {
		return r.current.Load()
	}
	defer r.mu.Unlock()
	if dynamic := r.settings.dynamicValues(); time.Since(r.lastCheck) >= reloadInterval || !maps.Equal(dynamic, r.lastDynamic) {
		r.lastDynamic = dynamic
		r.reload()
		r.lastCheck = time.Now()
	}
	return r.current.Load()
}

// reload makes the files' content current if it has changed and is usable. After a failure it keeps the
// previous certificates, records the error in ReloadError, and logs it unless it is the same as last time.
func (r *reloader) reload() {
	old := r.current.Load()
	loaded, err := r.replacement(old, r.lastDynamic)
	if errors.Is(err, errForeignLocation) { // it was the configured one when it was set, to have that file reloaded
		dynamic := maps.Clone(r.lastDynamic)
		key := r.settings.scopedKey("ssl." + r.kind + ".location")
		delete(dynamic, key)
		r.warnOfLocation.Do(func() {
			r.log.Warn("ignoring a dynamic setting; delete it", slog.String("key", key), slog.Any("err", err))
		})
		loaded, err = r.replacement(old, dynamic)
	}
	// A loadedStore is immutable, so even a change of ReloadError alone needs a copy.
	next := *old
	log := r.log.With(slog.String("listener", old.Listener), slog.String("key", r.settings.effectiveKey(r.settingKey)))
	next.ReloadError = ""
	switch {
	case err != nil:
		next.ReloadError = err.Error()
		if next.ReloadError != old.ReloadError {
			log.Error("cannot reload certificates; the previous ones stay in use", slog.Any("err", err))
		}
	case loaded != old:
		next = *loaded
		log.Info("reloaded certificates", slog.String("subject", loaded.Subject), slog.Time("not_after", loaded.NotAfter))
	}
	r.current.Store(&next)
}

// replacement is load for a store that is to replace old.
func (r *reloader) replacement(old *loadedStore, dynamic Properties) (*loadedStore, error) {
	loaded, err := r.load(old, dynamic)
	if err == nil && loaded != old {
		err = r.checkReplacement(loaded)
	}
	return loaded, err
}

func (r *reloader) checkReplacement(loaded *loadedStore) error {
	now := time.Now()
	switch {
	case now.After(loaded.NotAfter):
		return fmt.Errorf("%s expired at %s", loaded.Subject, loaded.NotAfter.Format(time.RFC3339))
	case loaded.pair != nil && now.Before(loaded.pair.Leaf.NotBefore):
		return fmt.Errorf("the certificate is not valid before %s", loaded.pair.Leaf.NotBefore.Format(time.RFC3339))
	case r.validate != nil:
		return r.validate(loaded)
	}
	return nil
}
