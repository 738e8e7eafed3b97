package determinism

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"strings"
)

// This file reports formatting whose output differs between runs (addresses and protobuf text), and
// floating-point arithmetic.

// checkFormat reports a call n of the function f if it is a print function of fmt and would print an address
// or a protobuf message.
func (c *checker) checkFormat(n *ast.CallExpr, f *types.Func) {
	if f.Pkg() == nil || f.Pkg().Path() != "fmt" || strings.Contains(strings.ToLower(f.Name()), "scan") {
		return
	}
	sig := f.Signature()
	// The operands' types are unknown if they are passed as a slice.
	if !sig.Variadic() || n.Ellipsis.IsValid() {
		return
	}
	// In Printf and its relatives, the format precedes the first operand. verbs
	// stays empty unless the format is a constant.
	firstOperand := sig.Params().Len() - 1
	var verbs []byte
	if strings.HasSuffix(f.Name(), "f") && firstOperand > 0 && len(n.Args) >= firstOperand {
		format, ok := c.constantString(n.Args[firstOperand-1])
		if ok {
			if strings.Contains(format, "%p") {
				c.report(n, "address", "%%p prints an address: print an id")
				return
			}
			verbs = verbsOf(format)
		}
	}
	for i := firstOperand; i < len(n.Args); i++ {
		// %T prints only the type.
		if k := i - firstOperand; k < len(verbs) && verbs[k] == 'T' {
			continue
		}
		t := c.pass.TypesInfo.TypeOf(n.Args[i])
		if t == nil {
			continue
		}
		if isProto(t) {
			c.report(n.Args[i], "protobuf", "protobuf's text varies with the binary on purpose: print the fields, or use raft.DescribeMessage")
		} else if printsAddress(t, 0) {
			c.report(n.Args[i], "address", "a %s prints as an address: give it a String method, or print an id", t)
		}
	}
}

func (c *checker) constantString(e ast.Expr) (string, bool) {
	v := c.pass.TypesInfo.Types[e].Value
	if v == nil || v.Kind() != constant.String {
		return "", false
	}
	return constant.StringVal(v), true
}

// verbsOf lists a format's verbs, one for each operand. It returns nil if verbs and operands do not pair up
// in order, as with a * width or an explicit argument index.
func verbsOf(format string) []byte {
	var verbs []byte
	for i := 0; i < len(format); i++ {
		if format[i] != '%' {
			continue
		}
		// Skip the flags, the width and the precision.
		i++
		for i < len(format) && strings.IndexByte("+-# 0123456789.", format[i]) >= 0 {
			i++
		}
		if i == len(format) || format[i] == '*' || format[i] == '[' {
			return nil
		}
		if format[i] != '%' {
			verbs = append(verbs, format[i])
		}
	}
	return verbs
}

// printsAddress reports whether fmt prints an address for a value of type t. It cannot see through
// interfaces. depth is how far t is nested in the operand; it is limited so that recursive types terminate.
func printsAddress(t types.Type, depth int) bool {
	if depth > 4 || formatsItself(t) {
		return false
	}
	switch u := t.Underlying().(type) {
	case *types.Signature, *types.Chan:
		return true
	case *types.Basic:
		return u.Kind() == types.UnsafePointer
	case *types.Pointer:
		// fmt follows a pointer only at the top level, and only to a struct, array, slice or map.
		if depth > 0 {
			return true
		}
		switch u.Elem().Underlying().(type) {
		case *types.Struct, *types.Array, *types.Slice, *types.Map:
			return printsAddress(u.Elem(), depth+1)
		}
		return true
	case *types.Slice:
		return printsAddress(u.Elem(), depth+1)
	case *types.Array:
		return printsAddress(u.Elem(), depth+1)
	case *types.Map:
		return printsAddress(u.Key(), depth+1) || printsAddress(u.Elem(), depth+1)
	case *types.Struct:
		for f := range u.Fields() {
			if printsAddress(f.Type(), depth+1) {
				return true
			}
		}
	}
	return false
}

// formatsItself reports whether t has a method that fmt uses to format it.
func formatsItself(t types.Type) bool {
	for _, name := range []string{"String", "Error", "Format", "GoString"} {
		if hasMethod(t, name) {
			return true
		}
	}
	return false
}

func hasMethod(t types.Type, name string) bool {
	obj, _, _ := types.LookupFieldOrMethod(t, false, nil, name)
	_, ok := obj.(*types.Func)
	return ok
}

func isProto(t types.Type) bool {
	return hasMethod(t, "ProtoReflect") || hasMethod(types.NewPointer(t), "ProtoReflect")
}

// checkProtobufString reports a call of a protobuf message's String method.
func (c *checker) checkProtobufString(n *ast.CallExpr, f *types.Func) {
	if f.Name() != "String" || f.Signature().Recv() == nil {
		return
	}
	if isProto(f.Signature().Recv().Type()) {
		c.report(n, "protobuf", "protobuf's text varies with the binary on purpose: print the fields, or use raft.DescribeMessage")
	}
}

// checkArithmetic reports floating-point arithmetic, except in constant expressions.
func (c *checker) checkArithmetic(n *ast.BinaryExpr, op token.Token) {
	switch op {
	case token.ADD, token.SUB, token.MUL, token.QUO:
		if c.pass.TypesInfo.Types[n].Value == nil {
			c.checkFloat(n, n)
		}
	}
}

// checkFloat reports a finding at node if operand has a floating-point or complex type.
func (c *checker) checkFloat(operand ast.Expr, node ast.Node) {
	t := c.pass.TypesInfo.TypeOf(operand)
	if t == nil {
		return
	}
	if b, ok := coreType(t).(*types.Basic); ok && b.Info()&(types.IsFloat|types.IsComplex) != 0 {
		c.report(node, "float", "floating point differs between machines: use integers (nanoseconds, parts per million)")
	}
}
