// Package impact says what a change would make unreadable, unwritable, less durable or irreversible. The controller, the
// commands and the console share it, so that their plans, warnings and guards agree. It takes plain values and does no I/O.
package impact

import "fmt"

// Kind is the kind of an effect, and the word by which its sentence names it.
type Kind string

// The kinds of effects.
const (
	Unreadable   Kind = "unreadable"   // records cannot be read, for a time or for good
	Unwritable   Kind = "unwritable"   // writes, at least those with acks=all, are rejected
	LessDurable  Kind = "less durable" // fewer failures suffice to lose acknowledged records
	Irreversible Kind = "irreversible" // no command undoes the change
)

// Effect is one consequence of a change. The names of its fields are part of the protocol; see Attach.
type Effect struct {
	Kind Kind
	// Subject is a topic such as "orders", a partition such as "orders/0", or a phrase such as "the metadata".
	Subject string
	// Topic is the topic that Subject names, in the effects of a change of settings.
	Topic string
	// Reason is a clause that contains the word of no Kind. Without a Kind, it is the whole sentence.
	Reason string
	// Temporary means that the same change would do less harm after a wait, because replicas or voters are catching up.
	Temporary bool
	// Held means that the trash delays the effect.
	Held bool
	// Setting is the topic setting whose change from From to To has the effect, or "".
	Setting, From, To string
}

// String returns a sentence on one line, with the subject and the word of exactly one Kind.
func (e Effect) String() string {
	switch {
	case e.Kind == "":
		return e.Reason
	case e.Kind == Irreversible:
		return fmt.Sprintf("the change to %s is %s: %s", e.Subject, e.Kind, e.Reason)
	case e.Kind == Unreadable && e.Setting != "":
		return fmt.Sprintf("records of %s become %s: %s", e.Subject, e.Kind, e.Reason)
	}
	return fmt.Sprintf("%s becomes %s: %s", e.Subject, e.Kind, e.Reason)
}

// Sentences returns the sentence of each effect.
func Sentences(effects []Effect) (sentences []string) {
	for _, e := range effects {
		sentences = append(sentences, e.String())
	}
	return sentences
}
