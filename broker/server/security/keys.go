package security

// The table of security settings, and their validation at startup.

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
)

// Key describes a setting of this package.
type Key struct {
	Name, Default string
	// Doc is empty for a key that only tunes Kafka's Java implementation, or that
	// selects what pawl does anyway.
	Doc string

	check      func(value string) error // validates a value; nil accepts any
	globalOnly bool                     // it has no listener.name form
}

const kafkaPackage = "org.apache.kafka.common.security."

const proxySourcesKey = "pawl.proxy.protocol.sources"

// JAASFileKey is the Java system property that names a JAAS file.
const JAASFileKey = "java.security.auth.login.config"

// Keys returns the settings that this package reads. It must not be modified.
func Keys() []Key { return keys }

// maxMillis bounds a setting in milliseconds, so that it fits a time.Duration.
const maxMillis = 1 << 42

var keys = []Key{
	{Name: "connection.failed.authentication.delay.ms", Default: "100", check: between(0, 10_000),
		Doc: "Delay before the response to a failed SASL authentication."},
	{Name: "connections.max.reauth.ms", Default: "0", check: between(0, maxMillis),
		Doc: "Time within which a SASL client must re-authenticate. With 0 only a token's expiry ends a session."},
	{Name: JAASFileKey, globalOnly: true,
		Doc: "JAAS file whose `KafkaServer` or `name.KafkaServer` section applies unless `sasl.jaas.config` has the mechanism's prefix. Also read from `-D` in `KAFKA_OPTS`."},
	{Name: krb5ConfKey, globalOnly: true,
		Doc: "The `krb5.conf` for [Kerberos](../operations/kerberos.md). Defaults to `KRB5_CONFIG`, then `/etc/krb5.conf`. Also read from `-D` in `KAFKA_OPTS`."},
	{Name: "pawl.authentication.max.pending", Default: "512", check: between(1, math.MaxInt32),
		Doc: "Connections per listener that may be authenticating. Further ones wait, and replace those that have taken over a second."},
	{Name: "pawl.authentication.timeout.ms", Default: "10000", check: between(1, 30_000),
		Doc: "Time for the TLS handshake and SASL authentication of a new connection, apart from its wait for a CPU."},
	{Name: LinkAWSKey, Default: "false", globalOnly: true, check: oneOf("true", "false"),
		Doc: "Whether [cluster links](../operations/links.md#security) may log in to their sources with this node's AWS credentials."},
	{Name: LinkSecretsKey, globalOnly: true,
		Doc: "Directory of the files that cluster links name as `${secret:NAME}`. Anyone who may create a link can have them sent to any host."},
	{Name: "pawl.peer.plaintext.controllers", Default: "false", globalOnly: true, check: oneOf("true", "false"),
		Doc: "On a node with `process.roles=broker`, connect to dedicated controllers in plaintext and trust plaintext peers at their addresses; see [Security](../operations/security.md)."},
	{Name: plaintextSourcesKey, globalOnly: true,
		Doc: "IP addresses and CIDR ranges from which plaintext controllers connect, if not from their listed addresses."},
	{Name: "pawl.peer.principals", globalOnly: true,
		Doc: "Principals of the other nodes, separated by semicolons. The node's own certificate or user name is always accepted."},
	{Name: "pawl.peer.security.mode", Default: "require", globalOnly: true, check: oneOf("accept", "connect", "require"),
		Doc: "Step in securing a running cluster. `accept` takes secure and plaintext peer connections and opens plaintext ones, `connect` opens secure ones, and `require` rejects plaintext."},
	{Name: proxySourcesKey,
		Doc: "IP addresses and CIDR ranges of the load balancers that connect to a client listener with the [PROXY protocol](../operations/load-balancers.md)."},
	{Name: principalSourceKey, Default: "subject", check: oneOf("subject", "uri"),
		Doc: "The name in a certificate to which `ssl.principal.mapping.rules` apply: its `subject`, or its only `uri` name, such as a SPIFFE ID."},
	{Name: storesDirKey, globalOnly: true,
		Doc: "Enables [dynamic key stores and trust stores](../operations/listeners.md), and is the directory of the files that they may name."},
	{Name: "sasl.enabled.mechanisms",
		Doc: "Any of PLAIN, SCRAM-SHA-256, SCRAM-SHA-512, OAUTHBEARER and GSSAPI."},
	{Name: "sasl.jaas.config",
		Doc: "JAAS entry of a mechanism. `user_NAME` options are the PLAIN users; `username` and `password` are the node's credentials as a peer."},
	{Name: localRulesKey, Default: "DEFAULT",
		Doc: "[Rules](../operations/kerberos.md#user-names) from a Kerberos principal to a user name. Patterns have RE2 syntax."},
	{Name: serviceNameKey,
		Doc: "First component of the other nodes' Kerberos principals. Defaults to the JAAS option `serviceName`, then `kafka`."},
	{Name: "sasl.mechanism.controller.protocol", globalOnly: true,
		Doc: "Mechanism between nodes, if they use the controller listener's settings."},
	{Name: "sasl.mechanism.inter.broker.protocol", globalOnly: true,
		Doc: "Mechanism between nodes, if they use the inter-broker listener's settings."},
	{Name: "sasl.oauthbearer.allow.unverified.audience", Default: "false", check: oneOf("true", "false"),
		Doc: "Whether the expected audience may be unset."},
	{Name: "sasl.oauthbearer.allow.unverified.issuer", Default: "false", check: oneOf("true", "false"),
		Doc: "Whether the expected issuer may be unset."},
	{Name: "sasl.oauthbearer.client.credentials.client.id",
		Doc: "The node's client id at the token endpoint. Defaults to the JAAS option `clientId`."},
	{Name: "sasl.oauthbearer.client.credentials.client.secret",
		Doc: "Its secret. Defaults to the JAAS option `clientSecret`."},
	{Name: "sasl.oauthbearer.clock.skew.seconds", Default: "30", check: between(0, 86_400),
		Doc: "Tolerance for the times in a token."},
	{Name: "sasl.oauthbearer.expected.audience",
		Doc: "Audiences, of which a token must name one."},
	{Name: "sasl.oauthbearer.expected.issuer",
		Doc: "Issuer that a token must name."},
	{Name: "sasl.oauthbearer.header.urlencode", Default: "false", check: oneOf("true", "false"),
		Doc: "Whether the client id and secret are URL-encoded for the token endpoint."},
	{Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Default: "3600000", check: between(1, maxMillis),
		Doc: "Age at which the key set is fetched again. An unknown key id also fetches it, at most once a second."},
	{Name: "sasl.oauthbearer.jwks.endpoint.url",
		Doc: "`https:`, `http:` or `file:` URL of the keys that sign tokens. `ssl.*` options in the JAAS entry apply to it."},
	{Name: "sasl.oauthbearer.scope",
		Doc: "Scope that the node requests. Defaults to the JAAS option `scope`."},
	{Name: "sasl.oauthbearer.sub.claim.name", Default: "sub",
		Doc: "Claim that holds the user name."},
	{Name: "sasl.oauthbearer.token.endpoint.url",
		Doc: "Source of the node's token as a peer: an OAuth token endpoint or a `file:` URL."},
	{Name: "sasl.server.max.receive.size", Default: "65536", check: between(256, math.MaxInt32),
		Doc: "Largest request during SASL authentication, in bytes."},
	{Name: "security.inter.broker.protocol", Default: "PLAINTEXT", globalOnly: true, check: oneOf(protocols...),
		Doc: "Alternative to `inter.broker.listener.name` for a listener that is named after its protocol."},
	{Name: "ssl.certificate.location",
		Doc: "PEM file with the certificate chain. With `ssl.key.location`, it is an alternative to `ssl.keystore.location`."},
	{Name: "ssl.cipher.suites",
		Doc: "Allowed cipher suites, of those that Go considers secure. A list with TLS 1.3 suites must include TLS_AES_128_GCM_SHA256."},
	{Name: "ssl.client.auth", Default: "none", check: oneOf("none", "requested", "required"),
		Doc: "Whether client certificates are `required`, `requested` or `none`. A SASL_SSL listener needs the `listener.name` form."},
	{Name: "ssl.enabled.protocols", Default: "TLSv1.2,TLSv1.3",
		Doc: "Allowed TLS versions. Older ones than these are never used."},
	{Name: "ssl.endpoint.identification.algorithm", Default: "https",
		Doc: "Empty turns off the host name check of other nodes' certificates."},
	{Name: "ssl.key.location",
		Doc: "PEM file with the private key of `ssl.certificate.location`. Both files are reloaded when they change and match."},
	{Name: "ssl.key.password",
		Doc: "Password of the private key, if it is encrypted PEM or differs from the key store's."},
	{Name: "ssl.keystore.certificate.chain",
		Doc: "Certificate chain as PEM text."},
	{Name: "ssl.keystore.key",
		Doc: "Private key as PEM text."},
	{Name: "ssl.keystore.location",
		Doc: "File with one private key and its certificate chain. It is reloaded when it changes."},
	{Name: "ssl.keystore.password",
		Doc: "Password of a JKS or PKCS12 key store."},
	{Name: "ssl.keystore.type", Default: "JKS", check: oneOf("JKS", "PKCS12", "PEM"),
		Doc: "JKS, PKCS12 or PEM. The file's content decides."},
	{Name: "ssl.principal.mapping.rules", Default: "DEFAULT",
		Doc: "Rules from a certificate's subject to a user name: `RULE:pattern/replacement/[LU]` or `DEFAULT`. Patterns have RE2 syntax."},
	{Name: "ssl.truststore.certificates",
		Doc: "Trusted certificates as PEM text."},
	{Name: "ssl.truststore.location",
		Doc: "File of trusted certificates. It is reloaded when it changes."},
	{Name: "ssl.truststore.password",
		Doc: "Password of a JKS or PKCS12 trust store."},
	{Name: "ssl.truststore.type", Default: "JKS", check: oneOf("JKS", "PKCS12", "PEM"),
		Doc: "As `ssl.keystore.type`."},

	// The keys below have no Doc and no effect. They are accepted so that a Kafka configuration loads, and
	// their checks reject values that ask for behaviour that pawl lacks.
	{Name: "principal.builder.class", check: builtInClasses("authenticator.DefaultKafkaPrincipalBuilder")},
	{Name: "sasl.client.callback.handler.class", check: rejectClass},
	{Name: "sasl.login.class", check: rejectClass},
	{Name: "ssl.provider", check: rejectClass},
	{Name: "sasl.kerberos.kinit.cmd"},
	{Name: "sasl.kerberos.min.time.before.relogin"},
	{Name: "sasl.kerberos.ticket.renew.jitter"},
	{Name: "sasl.kerberos.ticket.renew.window.factor"},
	{Name: "sasl.login.callback.handler.class", check: builtInClasses(
		"oauthbearer.OAuthBearerLoginCallbackHandler",
		"oauthbearer.secured.OAuthBearerLoginCallbackHandler",
	)},
	{Name: "sasl.login.connect.timeout.ms"},
	{Name: "sasl.login.read.timeout.ms"},
	{Name: "sasl.login.refresh.buffer.seconds"},
	{Name: "sasl.login.refresh.min.period.seconds"},
	{Name: "sasl.login.refresh.window.factor"},
	{Name: "sasl.login.refresh.window.jitter"},
	{Name: "sasl.login.retry.backoff.max.ms"},
	{Name: "sasl.login.retry.backoff.ms"},
	{Name: "sasl.oauthbearer.assertion.algorithm"},
	{Name: "sasl.oauthbearer.assertion.claim.aud"},
	{Name: "sasl.oauthbearer.assertion.claim.exp.seconds"},
	{Name: "sasl.oauthbearer.assertion.claim.iss"},
	{Name: "sasl.oauthbearer.assertion.claim.jti.include"},
	{Name: "sasl.oauthbearer.assertion.claim.nbf.seconds"},
	{Name: "sasl.oauthbearer.assertion.claim.sub"},
	{Name: "sasl.oauthbearer.assertion.template.file"},
	{Name: "sasl.oauthbearer.assertion.file", check: rejectAssertion},
	{Name: "sasl.oauthbearer.assertion.private.key.file", check: rejectAssertion},
	{Name: "sasl.oauthbearer.assertion.private.key.passphrase"},
	{Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms"},
	{Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms"},
	{Name: "sasl.oauthbearer.jwt.retriever.class", check: builtInClasses(
		"oauthbearer.DefaultJwtRetriever",
		"oauthbearer.ClientCredentialsJwtRetriever",
		"oauthbearer.FileJwtRetriever",
	)},
	{Name: "sasl.oauthbearer.jwt.validator.class", check: builtInClasses(
		"oauthbearer.DefaultJwtValidator",
		"oauthbearer.BrokerJwtValidator",
	)},
	{Name: "sasl.oauthbearer.scope.claim.name"},
	{Name: "sasl.server.callback.handler.class", check: builtInClasses(
		"oauthbearer.OAuthBearerValidatorCallbackHandler",
		"oauthbearer.secured.OAuthBearerValidatorCallbackHandler",
		"plain.internals.PlainServerCallbackHandler",
		"scram.internals.ScramServerCallbackHandler",
	)},
	{Name: "ssl.allow.dn.changes", check: oneOf("true")},
	{Name: "ssl.allow.san.changes", check: oneOf("true")},
	{Name: "ssl.engine.factory.class", check: builtInClasses("ssl.DefaultSslEngineFactory")},
	{Name: "ssl.keymanager.algorithm", check: oneOf("SunX509", "PKIX")},
	{Name: "ssl.protocol", check: oneOf("TLS", "TLSv1.2", "TLSv1.3")},
	{Name: "ssl.secure.random.implementation"},
	{Name: "ssl.trustmanager.algorithm", check: oneOf("SunX509", "PKIX")},
}

// sharedKeys belong to other packages and are read here too.
var sharedKeys = []string{"authorizer.class.name", "controller.listener.names", "inter.broker.listener.name", "listener.security.protocol.map", "pawl.http.tls"}

// limitKeys are read here only in their listener.name form.
var limitKeys = []string{"max.connections", "max.connection.creation.rate"}

func findKey(name string) (Key, bool) {
	i := slices.IndexFunc(keys, func(k Key) bool { return k.Name == name })
	if i < 0 {
		return Key{}, false
	}
	return keys[i], true
}

// Owns reports whether a key is a security setting, which New either applies or rejects. That includes all
// keys with a listener's prefix, except two that only tune networking.
func Owns(key string) bool {
	_, known := findKey(key)
	if known || strings.HasPrefix(key, "ssl.") || strings.HasPrefix(key, "sasl.") {
		return true
	}
	tunesNetworking := strings.HasSuffix(key, ".num.network.threads") || strings.HasSuffix(key, ".connections.max.idle.ms")
	return strings.HasPrefix(key, listenerPrefix) && !tunesNetworking
}

// Reads reports whether New needs a key.
func Reads(key string) bool { return Owns(key) || slices.Contains(sharedKeys, key) }

// splitKey takes apart listener.name.LISTENER[.MECHANISM].BASE.
func splitKey(key string) (listener, mechanism, base string) {
	rest, ok := strings.CutPrefix(key, listenerPrefix)
	if !ok {
		return "", "", key
	}
	listener, base, _ = strings.Cut(rest, ".")
	if first, rest, _ := strings.Cut(base, "."); slices.Contains(mechanisms, strings.ToUpper(first)) {
		return listener, first, rest
	}
	return listener, "", base
}

// checkKeys rejects unsupported keys, invalid values, and protection that no listener
// would apply. inUse has the protocol of each listener that the configuration names.
func checkKeys(props Properties, inUse map[string]Protocol) error {
	for _, key := range slices.Sorted(maps.Keys(props)) {
		if Owns(key) {
			if err := checkKey(props, key, inUse); err != nil {
				return &KeyError{key, err}
			}
		}
	}
	return nil
}

// checkKey validates one setting. It also rejects a TLS or SASL setting that would have no effect, because
// the operator would believe that a listener is protected.
func checkKey(props Properties, key string, inUse map[string]Protocol) error {
	listener, mechanism, base := splitKey(key)
	value := strings.TrimSpace(props[key])
	k, known := findKey(base)
	if slices.Contains(limitKeys, base) {
		k = Key{check: between(1, math.MaxInt32)}
		known = true
	}
	// pawl accepts a key of the table that has no Doc, but it has no effect. Limit keys and unknown ones have no Name.
	isIgnored := k.Doc == "" && k.Name != ""
	isKerberos := strings.HasPrefix(base, "sasl.kerberos.") // many files have these keys without using Kerberos
	allowsMechanismPrefix := isIgnored || isKerberos || base == "connections.max.reauth.ms" || base == "sasl.jaas.config" ||
		strings.HasPrefix(base, "sasl.oauthbearer.")
	// These are Kafka's defaults for the SASL mechanisms and the receive size, which differ from pawl's.
	isKafkaDefault := value == "GSSAPI" || (key == "sasl.server.max.receive.size" && value == "524288")

	// The cases that return nil ask for no protection, and so skip checkKeyHasEffect.
	switch {
	case value == "":
		return nil
	case key != strings.ToLower(key):
		return errors.New("write the key in lower case")
	case !known:
		return errors.New("pawl has no such security setting; see docs/reference/configuration.md")
	case listener != "" && k.globalOnly, mechanism != "" && !allowsMechanismPrefix:
		return errors.New("this setting cannot have that prefix")
	case strings.HasPrefix(base, "ssl.allow.") && !slices.ContainsFunc(slices.Collect(maps.Values(inUse)), Protocol.TLS):
		return nil // there is no certificate that could change
	case k.check != nil && k.check(value) != nil:
		return k.check(value)
	case isIgnored, isKerberos, isKafkaDefault, strings.EqualFold(value, k.Default):
		return nil
	case listener != "" && !isKnownListener(props, strings.ToUpper(listener), base, inUse):
		return fmt.Errorf("there is no listener %s with this setting; the prefix takes a listener's name, not its protocol",
			strings.ToUpper(listener))
	}
	return checkKeyHasEffect(props, listener, base, inUse)
}

// checkKeyHasEffect rejects a TLS or SASL setting if no listener that it applies to uses that protocol.
// listener is the name in the key's prefix, or empty, and base is the key without its prefix.
func checkKeyHasEffect(props Properties, listener, base string, inUse map[string]Protocol) error {
	// candidates are the protocols of the listeners that the key applies to: all, or the one in its prefix.
	candidates := slices.Collect(maps.Values(inUse))
	subject := "no listener uses"
	if name := strings.ToUpper(listener); name != "" {
		protocol, ok := inUse[name]
		if !ok {
			protocol, _ = props.Protocol(name)
		}
		candidates = []Protocol{protocol}
		subject = "listener " + name + " does not use"
	}
	switch {
	case isTLSKey(base) && !slices.ContainsFunc(candidates, Protocol.TLS):
		return fmt.Errorf("%s TLS, so the setting would have no effect", subject)
	case strings.HasPrefix(base, "sasl.") && !slices.ContainsFunc(candidates, Protocol.SASL):
		return fmt.Errorf("%s SASL, so the setting would have no effect", subject)
	}
	return nil
}

// isKnownListener reports whether a key's prefix names a listener of this node, or of
// another node that shares the file. The HTTP server has only TLS settings.
func isKnownListener(props Properties, name, base string, inUse map[string]Protocol) bool {
	_, isInUse := inUse[name]
	isMapped := slices.ContainsFunc(splitList(props["listener.security.protocol.map"], ","), func(pair string) bool {
		listener, _, _ := strings.Cut(pair, ":")
		return strings.EqualFold(strings.TrimSpace(listener), name)
	})
	if name == httpListener {
		return isMapped || isTLSKey(base)
	}
	// Kafka's default map has entries such as SSL:SSL. They must not make a prefix valid that names
	// a listener's protocol instead of the listener.
	namesProtocolInUse := slices.Contains(slices.Collect(maps.Values(inUse)), Protocol(name))
	return isInUse || (isMapped && !namesProtocolInUse)
}

func isTLSKey(base string) bool { return strings.HasPrefix(base, "ssl.") || base == principalSourceKey }

func oneOf(allowed ...string) func(string) error {
	return func(value string) error {
		if !slices.ContainsFunc(allowed, func(a string) bool { return strings.EqualFold(a, value) }) {
			return fmt.Errorf("want %s", strings.Join(allowed, " or "))
		}
		return nil
	}
}

func rejectClass(string) error { return errors.New("pawl loads no Java classes") }

func rejectAssertion(string) error {
	return errors.New("pawl obtains tokens with client credentials or from a file, not with assertions")
}

func builtInClasses(classes ...string) func(string) error {
	return func(value string) error {
		if !slices.Contains(classes, strings.TrimPrefix(value, kafkaPackage)) {
			return fmt.Errorf("pawl loads no Java classes; it implements %s%s", kafkaPackage, classes[0])
		}
		return nil
	}
}

func between(lowest, highest int64) func(string) error {
	return func(value string) error {
		if n, err := strconv.ParseInt(value, 10, 64); err != nil || n < lowest || n > highest {
			return fmt.Errorf("want a number from %d to %d", lowest, highest)
		}
		return nil
	}
}
