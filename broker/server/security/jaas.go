package security

// Parsing of JAAS configurations, from sasl.jaas.config or from a JAAS file.

import (
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/pawlbroker/pawl/broker/server/security/internal/kerberos"
)

// loginModule is one entry of a JAAS configuration.
type loginModule struct {
	class   string
	options Properties
}

func moduleClass(mechanism string) string {
	switch mechanism {
	case plainMechanism:
		return kafkaPackage + "plain.PlainLoginModule"
	case kerberos.Mechanism:
		return kerberosModule
	case AWSMechanism:
		return "software.amazon.msk.auth.iam.IAMLoginModule"
	case oauthMechanism:
		return kafkaPackage + "oauthbearer.OAuthBearerLoginModule"
	}
	return kafkaPackage + "scram.ScramLoginModule"
}

// jaasOptions returns the options of the login module for s.mechanism, or nil if there is none. s.listener is
// empty for a client, which reads only sasl.jaas.config. A listener takes its modules from the first of these
// that exists:
//   - sasl.jaas.config with the prefix of the listener and the mechanism;
//   - the listener's section of the JAAS file;
//   - sasl.jaas.config without the mechanism's prefix. Kafka's brokers ignore that form, but would not start
//     in this case.
func (s settings) jaasOptions() (Properties, error) {
	key := "sasl.jaas.config"
	modules, err := parseJAAS(s.get(key))
	// The file's section replaces the modules parsed above, unless they had the mechanism's prefix.
	path := s.get(JAASFileKey)
	if path != "" && s.listener != "" && s.get(s.scopedKey(key)) == "" {
		section, found, fileErr := readJAASFile(path, s.listener)
		if found || fileErr != nil {
			key = JAASFileKey
			modules = section
			err = fileErr
		}
	}
	if err != nil {
		return nil, s.errorf(key, "%w", err)
	}

	class := moduleClass(s.mechanism)
	hasMechanismPrefix := s.listener != "" && s.effectiveKey(key) == s.scopedKey(key)
	var options Properties
	for _, m := range modules {
		if m.class == class && options == nil {
			options = m.options
			continue
		}
		// Reject a repeated module, a custom one, and another mechanism's under this mechanism's prefix.
		// Other modules of Kafka are skipped, because a shared section has one for each mechanism. The two SCRAM
		// mechanisms have the same module, of which the first counts.
		isRepeated := m.class == class && !strings.HasPrefix(s.mechanism, "SCRAM-")
		isCustom := !strings.HasPrefix(m.class, kafkaPackage) && m.class != kerberosModule
		if isRepeated || isCustom || hasMechanismPrefix {
			return nil, s.errorf(key, "%s needs exactly one %s; pawl loads no other login modules", s.mechanism, class)
		}
	}
	if options == nil && s.listener == "" && len(modules) == 1 {
		return modules[0].options, nil // Java clients may mix up the PLAIN and SCRAM modules
	}
	return options, nil
}

// jaasKey returns the setting that an error in the result of jaasOptions names.
func (s settings) jaasKey() string {
	const key = "sasl.jaas.config"
	switch {
	case s.listener != "" && s.get(JAASFileKey) != "" && s.get(s.scopedKey(key)) == "":
		return JAASFileKey
	case s.get(key) == "":
		return s.scopedKey(key)
	}
	return key
}

// systemProperty matches what Java expands in the values of a JAAS file.
var systemProperty = regexp.MustCompile(`\$\{(?:[^{}][^}]*)?\}`)

// readJAASFile returns the section that applies to a listener: LISTENER.KafkaServer, or else KafkaServer.
func readJAASFile(path, listener string) (section []loginModule, found bool, err error) {
	text, err := readRegularFile(path)
	if err != nil {
		return nil, false, err
	}
	sections, err := parseJAASFile(string(text))
	if err != nil {
		return nil, false, err
	}
	if section, found = sections[strings.ToLower(listener)+".KafkaServer"]; !found {
		section, found = sections["KafkaServer"]
	}
	for _, m := range section {
		for _, name := range slices.Sorted(maps.Keys(m.options)) {
			if systemProperty.MatchString(m.options[name]) {
				return nil, true, fmt.Errorf("option %s refers to a Java system property with ${...}, which pawl does not expand; "+
					"write the value itself", name)
			}
		}
	}
	return section, found, nil
}

// parseJAAS reads entries of the form `class flag name="value" ...;`.
func parseJAAS(text string) ([]loginModule, error) {
	p := newJAASParser(text)
	modules := p.modules("")
	return modules, p.err
}

// JAASOptions returns the options of a client's sasl.jaas.config, or nil unless it is one valid entry.
func JAASOptions(text string) Properties {
	if modules, err := parseJAAS(text); err == nil && len(modules) == 1 {
		return modules[0].options
	}
	return nil
}

// parseJAASFile reads sections of the form `name { entries };`.
func parseJAASFile(text string) (map[string][]loginModule, error) {
	p := newJAASParser(text)
	sections := map[string][]loginModule{}
	for p.token != "" {
		name := p.word("a section name")
		p.expect("{")
		sections[name] = p.modules("}")
		p.expect("}")
		p.expect(";")
	}
	return sections, p.err
}

var (
	// jaasSpace matches white space and comments. jaasToken matches a quoted string, a punctuation mark or a
	// bare word. jaasEscape matches a backslash with an octal number or any one character.
	jaasSpace  = regexp.MustCompile(`^(?s:\s|//[^\n]*|/\*.*?\*/)*`)
	jaasToken  = regexp.MustCompile(`^(?s:"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'|[=;{}]|[^\s=;{}"']+)`)
	jaasEscape = regexp.MustCompile(`(?s)\\(?:[0-3][0-7]{0,2}|[4-7][0-7]?|.)`)
	// jaasCommentedWord matches a bare word in which a comment begins.
	jaasCommentedWord = regexp.MustCompile(`^([^"']+?)/[/*]`)
)

// unescapeJAAS resolves one escape sequence as Java's StreamTokenizer does.
func unescapeJAAS(escape string) string {
	if n, err := strconv.ParseUint(escape[1:], 8, 8); err == nil {
		return string(rune(n))
	}
	if i := strings.Index("abfnrtv", escape[1:]); i >= 0 {
		return "\a\b\f\n\r\t\v"[i : i+1]
	}
	return escape[1:]
}

// jaasParser is a recursive descent parser. After the first error it sees no more tokens, so its loops end
// and the caller checks err once. Errors report positions rather than text, which may be a password.
type jaasParser struct {
	text   string
	offset int    // the offset of token in text
	token  string // the current token; empty at the end and after an error
	err    error
}

func newJAASParser(text string) *jaasParser {
	p := &jaasParser{text: text}
	p.next()
	return p
}

func (p *jaasParser) next() {
	if p.err != nil {
		return
	}
	p.offset += len(p.token)
	p.offset += len(jaasSpace.FindString(p.text[p.offset:]))
	p.token = jaasToken.FindString(p.text[p.offset:])
	if word := jaasCommentedWord.FindStringSubmatch(p.token); word != nil {
		p.token = word[1]
	}
	if p.token == "" && p.offset < len(p.text) {
		p.err = errors.New("invalid JAAS syntax: a quotation mark is not closed")
	}
}

func (p *jaasParser) fail(want string) {
	p.token = ""
	if p.err == nil {
		p.err = fmt.Errorf("invalid JAAS syntax at byte %d: want %s", p.offset, want)
	}
}

func (p *jaasParser) expect(token string) {
	if p.token != token {
		p.fail("'" + token + "'")
	}
	p.next()
}

// word consumes a bare word or a quoted string, and returns it unquoted. what describes it for an error.
func (p *jaasParser) word(what string) string {
	word := p.token
	switch {
	case word == "" || strings.Contains("=;{}", word):
		p.fail(what)
	case word[0] == '"' || word[0] == '\'':
		word = jaasEscape.ReplaceAllStringFunc(word[1:len(word)-1], unescapeJAAS)
	}
	p.next()
	return word
}

// value consumes the value of an option. Java allows no line ending in a string, so one that is not escaped has come
// with the text of a file, through a config provider or a variable.
func (p *jaasParser) value(option string) string {
	token := p.token
	word := p.word("a value")
	if strings.ContainsAny(token, "\r\n") {
		return FileValue(option, word)
	}
	return word
}

// modules parses entries up to the token end, which it does not consume. The control flag of an entry is
// checked and then ignored.
func (p *jaasParser) modules(end string) (modules []loginModule) {
	for p.token != end && p.token != "" {
		m := loginModule{class: p.word("a login module"), options: Properties{}}
		if oneOf("required", "requisite", "sufficient", "optional")(p.token) != nil {
			p.fail("a control flag such as required")
		}
		p.next()
		for p.token != ";" && p.token != "" {
			name := p.word("an option")
			p.expect("=")
			m.options[name] = p.value(name)
		}
		p.expect(";")
		modules = append(modules, m)
	}
	return modules
}
