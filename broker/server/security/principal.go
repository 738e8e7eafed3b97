package security

import (
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"
)

const maxUserBytes = 1024

// principalOf returns the principal of an authenticated user name.
func principalOf(user string) (string, error) {
	if user == "" || len(user) > maxUserBytes || !utf8.ValidString(user) || strings.ContainsFunc(user, unicode.IsControl) {
		return "", errors.New("the user name is empty, too long or not printable")
	}
	return "User:" + user, nil
}

// mappingRules turn a certificate's subject into a user name. The first match applies.
//
// Source: KIP-371.
type mappingRules []mappingRule

type mappingRule struct {
	// As in Kafka, a rule applies if anchored matches, and then replaces every match of pattern.
	// Both are nil for DEFAULT.
	anchored, pattern *regexp.Regexp

	template string // the replacement, in the syntax of Regexp.Expand
	toCase   string // "L" for lower case, "U" for upper case, or empty
}

var (
	// ruleSyntax matches one rule and the comma after it. Its groups are DEFAULT, the pattern, the
	// replacement and the case flag.
	ruleSyntax = regexp.MustCompile(`^\s*(?:(DEFAULT)|RULE:((?:\\.|[^\\/])*)/((?:\\.|[^\\/])*)/([LU]?))\s*(?:,\s*|$)`)
	// replacementPart matches an escaped character or a group reference in a Java replacement.
	replacementPart = regexp.MustCompile(`\\.|\$\d+`)
)

func parseMappingRules(text string) (rules mappingRules, err error) {
	for text != "" {
		m := ruleSyntax.FindStringSubmatch(text)
		if m == nil {
			return nil, fmt.Errorf("rule %d: want DEFAULT or RULE:pattern/replacement/[LU]", len(rules)+1)
		}
		isDefault := m[1] != ""
		pattern, replacement := m[2], m[3]
		rule := mappingRule{toCase: m[4]}
		if !isDefault {
			if err := rule.compile(pattern, replacement); err != nil {
				return nil, fmt.Errorf("rule %d: %w", len(rules)+1, err)
			}
		}
		rules = append(rules, rule)
		text = text[len(m[0]):]
	}
	return rules, nil
}

// compile sets the rule's regular expressions and template from Java's syntax. It rejects a rule that would
// yield another user name here than in Kafka.
func (r *mappingRule) compile(pattern, replacement string) (err error) {
	if r.pattern, err = regexp.Compile(pattern); err != nil { // first unwrapped, to catch a stray ")"
		return err
	}
	if construct := findIncompatibleConstruct(pattern); construct != "" {
		return fmt.Errorf("%s has another meaning in RE2 than in Java; list the characters instead", construct)
	}
	if r.anchored, err = regexp.Compile(`^(?:` + pattern + `)$`); err != nil {
		return err
	}
	r.template = goTemplate(replacement, r.pattern.NumSubexp())
	// After a match of the whole subject, Java also replaces an empty match at its end, and Go does not. The
	// probe tests whether the pattern has such a match after the arbitrary text "x". The results then differ
	// if the replacement has literal text.
	matchesAtEnd, _ := regexp.MatchString(`^x(?:`+pattern+`)$`, "x")
	if literal := r.pattern.ExpandString(nil, r.template, "", nil); matchesAtEnd && len(literal) > 0 {
		return errReplacesTwice
	}
	return nil
}

var errReplacesTwice = errors.New("the pattern also matches an empty string, so Kafka would write the replacement twice; begin the pattern with ^")

func (r *mappingRule) changeCase(user string) string {
	switch r.toCase {
	case "L":
		return strings.ToLower(user)
	case "U":
		return strings.ToUpper(user)
	}
	return user
}

// patternToken splits a pattern into quoted text, escapes, flags, class openings and characters.
var patternToken = regexp.MustCompile(`(?s)\\Q.*?(?:\\E|$)|\\[pP]\{[^}]*\}|\\.|\(\?[a-zA-Z-]+[:)]|\[\^?\]?|&&|.`)

// findIncompatibleConstruct returns the first construct of a pattern that both Java and RE2 accept, but with different
// meanings, or "". Those are a nested class or an intersection (&&) within a character class, \v, the classes
// \p{Punct}, \p{Digit} and \p{Cntrl}, and the flag U.
func findIncompatibleConstruct(pattern string) string {
	inClass := false
	for _, token := range patternToken.FindAllString(pattern, -1) {
		name := strings.TrimPrefix(strings.ToLower(token), `\p`)
		isClassOperation := inClass && (token[0] == '[' || token == "&&")
		isNamedClass := name == "{punct}" || name == "{digit}" || name == "{cntrl}"
		hasFlagU := !inClass && strings.HasPrefix(token, "(?") && strings.Contains(token, "U")
		switch {
		case isClassOperation, token == `\v`, isNamedClass, hasFlagU:
			return token
		case token[0] == '[':
			inClass = true
		case token == "]":
			inClass = false
		}
	}
	return ""
}

// goTemplate converts a Java replacement to a template for Regexp.Expand. groups is the number of groups in
// the pattern. In Java a reference takes only as many digits as name an existing group, so with one group $12
// is group 1 followed by "2".
func goTemplate(replacement string, groups int) string {
	return replacementPart.ReplaceAllStringFunc(replacement, func(part string) string {
		if part[0] == '\\' {
			return strings.ReplaceAll(part[1:], "$", "$$")
		}
		for end := len(part); end > 1; end-- {
			if n, err := strconv.Atoi(part[1:end]); err == nil && n <= groups {
				return fmt.Sprintf("${%d}%s", n, part[end:])
			}
		}
		return "$" + part // no such group: "$$" keeps the reference as literal text
	})
}

func (rules mappingRules) principal(subject string) (string, error) {
	for _, r := range rules {
		if r.pattern == nil {
			return principalOf(subject)
		}
		if !r.anchored.MatchString(subject) {
			continue
		}
		return principalOf(r.changeCase(r.pattern.ReplaceAllString(subject, r.template)))
	}
	return "", fmt.Errorf("no rule of ssl.principal.mapping.rules matches %.200q", subject)
}

var (
	// attributeNames has the keywords of RFC 2253, by OID. Other attributes are written as OID=#hex.
	attributeNames = map[string]string{
		"2.5.4.3": "CN", "2.5.4.6": "C", "2.5.4.7": "L", "2.5.4.8": "ST", "2.5.4.9": "STREET", "2.5.4.10": "O", "2.5.4.11": "OU",
		"0.9.2342.19200300.100.1.1": "UID", "0.9.2342.19200300.100.1.25": "DC",
	}
	// attributeSpecials matches the characters of a value that need a backslash.
	attributeSpecials = regexp.MustCompile(`[,=+<>#;"\\]|^ | $`)
)

// attributeSET is a relative distinguished name. Package asn1 decodes a type as a SET only if its name
// ends in SET.
type attributeSET []struct {
	Type  asn1.ObjectIdentifier
	Value asn1.RawValue
}

// subjectOf formats a certificate's subject by RFC 2253, as Java does, so that existing
// ACLs match. pkix.Name reorders attributes and has other keywords.
func subjectOf(cert *x509.Certificate) string {
	var sequence []attributeSET
	if _, err := asn1.Unmarshal(cert.RawSubject, &sequence); err != nil {
		return ""
	}
	var names []string
	for _, set := range slices.Backward(sequence) {
		var attributes []string
		for _, a := range set {
			var value string
			_, err := asn1.Unmarshal(a.Value.FullBytes, &value)
			if name, ok := attributeNames[a.Type.String()]; ok && err == nil {
				attributes = append(attributes, name+"="+attributeSpecials.ReplaceAllString(value, `\$0`))
			} else {
				attributes = append(attributes, fmt.Sprintf("%s=#%x", a.Type, a.Value.FullBytes))
			}
		}
		names = append(names, strings.Join(attributes, "+"))
	}
	return strings.Join(names, ",")
}
