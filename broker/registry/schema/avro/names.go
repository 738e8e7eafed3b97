package avro

import (
	"errors"
	"fmt"
	"strings"
	"unicode"
)

// maxNameBytes limits a name, a symbol and a namespace, each of which is compared many times.
const maxNameBytes = 1024

func (p *parser) checkName(simple string) error {
	switch {
	case simple == "":
		return errors.New("a name is empty")
	case len(simple) > maxNameBytes:
		return fmt.Errorf("name %.40q... is longer than %d bytes", simple, maxNameBytes)
	case !p.lenient && !isValidName(simple):
		return fmt.Errorf("name %q must consist of letters, digits and underscores, and not start with a digit", simple)
	}
	return nil
}

// isValidName applies the rule of Java's library, which takes any letter or digit that is one UTF-16 code unit.
func isValidName(name string) bool {
	for i, r := range name {
		allowed := r == '_' || unicode.IsLetter(r) || i > 0 && unicode.IsDigit(r)
		if !allowed || r > 0xffff {
			return false
		}
	}
	return true
}

func (p *parser) checkTypeName(n name) error {
	if err := p.checkName(n.simple); err != nil {
		return err
	}
	if len(n.space) > maxNameBytes {
		return fmt.Errorf("namespace %.40q... is longer than %d bytes", n.space, maxNameBytes)
	}
	if k, builtIn := kindOf(n.simple); builtIn && k.primitive() && n.space == "" {
		return fmt.Errorf("%q is the name of a primitive type", n.simple)
	}
	if n.space == "" || p.lenient {
		return nil
	}
	for part := range strings.SplitSeq(n.space, ".") {
		if err := p.checkName(part); err != nil {
			return fmt.Errorf("namespace %q: %w", n.space, err)
		}
	}
	return nil
}
