package schemas

import (
	"slices"
	"testing"
)

var (
	ints    = Schema{Type: "int"}
	longs   = Schema{Type: "long"}
	texts   = Schema{Type: "string"}
	derived = Schema{Type: "int", BaseVersion: 1}
)

func register(subject string, s Schema) Operation {
	return Operation{Kind: Register, Subject: subject, Schema: s}
}

func registered(s Schema, id, version int32) Result {
	return Result{ID: id, Version: version, Content: s.content()}
}

func (h *History) call(op Operation, result Result) { h.Complete(h.Begin(op), result) }

func (h *History) erase(subject string) {
	h.call(Operation{Kind: DeleteSubject, Subject: subject}, Result{})
	h.call(Operation{Kind: DeleteSubject, Subject: subject, Permanent: true}, Result{})
}

// Each history is legal with one last result, and illegal with another.
func TestEachInvariantIsChecked(t *testing.T) {
	readFirst := Operation{Kind: ReadID, ID: 1}
	for _, c := range []struct {
		name           string
		prepare        func(*History) *Call
		legal, illegal Result
	}{
		{"an id keeps its schema", func(h *History) *Call {
			h.call(register("a", ints), registered(ints, 1, 1))
			return h.Begin(readFirst)
		}, registered(ints, 1, 0), registered(longs, 1, 0)},
		{"an id is not reused", func(h *History) *Call {
			h.call(register("a", ints), registered(ints, 1, 1))
			h.erase("a")
			return h.Begin(register("a", texts))
		}, registered(texts, 2, 1), registered(texts, 1, 1)},
		{"a schema keeps its id after a lost response", func(h *History) *Call {
			h.Begin(register("a", ints))
			h.call(readFirst, registered(ints, 1, 0))
			return h.Begin(register("b", ints))
		}, registered(ints, 1, 1), registered(ints, 2, 1)},
		{"concurrent versions are compared with each other", func(h *History) *Call {
			second := h.Begin(register("a", texts))
			h.call(register("a", ints), registered(ints, 1, 1))
			return second
		}, Result{Code: incompatible}, registered(texts, 2, 2)},
		{"an acknowledged id is found", func(h *History) *Call {
			h.call(register("a", ints), registered(ints, 1, 1))
			return h.Begin(readFirst)
		}, registered(ints, 1, 0), Result{Code: schemaNotFound}},
		{"a referenced version stays", func(h *History) *Call {
			h.call(register(BaseSubject, Schema{}), registered(Schema{}, 1, 1))
			h.call(register("a", derived), registered(derived, 2, 1))
			return h.Begin(Operation{Kind: DeleteVersion, Subject: BaseSubject, Version: 1})
		}, Result{Code: referenced}, Result{}},
		{"a write with an unknown outcome need not take effect", func(h *History) *Call {
			h.Begin(register("a", ints))
			return h.Begin(readFirst)
		}, Result{Code: schemaNotFound}, registered(longs, 1, 0)},
		{"a failed write has no effect", func(h *History) *Call {
			h.Discard(h.Begin(register("a", ints)))
			return h.Begin(readFirst)
		}, Result{Code: schemaNotFound}, registered(ints, 1, 0)},
	} {
		t.Run(c.name, func(t *testing.T) {
			violations := func(last Result) (checks []string) {
				h := &History{Violate: func(check, _ string, _ ...any) { checks = append(checks, check) }}
				h.Complete(c.prepare(h), last)
				if !h.Check() {
					t.Fatal("no verdict")
				}
				return checks
			}
			if got := violations(c.legal); len(got) > 0 {
				t.Errorf("the legal history violates %q", got)
			}
			if got := violations(c.illegal); !slices.Contains(got, CheckLinearizable) {
				t.Errorf("the illegal history violates only %q", got)
			}
		})
	}
}

func TestSearchIsBounded(t *testing.T) {
	h := &History{Violate: func(check, _ string, _ ...any) { t.Errorf("%q is reported without a verdict", check) }}
	for variant := range 20 {
		h.Begin(register(BaseSubject, Schema{Variant: variant}))
	}
	h.call(Operation{Kind: ReadSubject, Subject: "a"}, Result{Level: "NONE"})
	if h.checkWithin(1000) {
		t.Error("the search has tried every order of 20 writes")
	}
}
