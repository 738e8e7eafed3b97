package mutate

// This file finds the places to mutate. At each it inserts a call into package lever, which behaves like
// the original code unless that mutant's number is active.

import (
	"fmt"
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"golang.org/x/tools/go/packages"
)

// finder finds the mutation sites of one file, and the insertions that implement them.
type finder struct {
	pkg     *packages.Package
	text    []byte
	name    string            // file name, relative to the module
	fn      string            // name of the function being visited
	stack   []ast.Node        // ancestors of the current node
	ends    map[ast.Stmt]bool // statements that end their function
	before  int               // number of mutants in earlier files
	found   []Mutant          // mutants in this file
	inserts []insert          // text that implements them
}

// file visits every function of a file.
func (f *finder) file(file *ast.File) {
	f.ends = map[ast.Stmt]bool{}
	for _, d := range file.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil && !isDiagnosticFunc(fn) {
			f.fn = nameOf(fn)
			ast.Inspect(fn, f.visit)
		}
	}
}

func nameOf(fn *ast.FuncDecl) string {
	if fn.Recv == nil {
		return fn.Name.Name
	}
	return strings.TrimPrefix(types.ExprString(fn.Recv.List[0].Type), "*") + "." + fn.Name.Name
}

// isDiagnosticFunc reports whether a function only formats text or checks invariants. Such
// functions are not mutated.
func isDiagnosticFunc(fn *ast.FuncDecl) bool {
	switch fn.Name.Name {
	case "String", "Error", "attrs":
		return true
	case "check":
		return len(fn.Type.Params.List) == 0
	}
	return false
}

// visit is the callback of ast.Inspect, which passes nil after a node's children. It maintains stack.
func (f *finder) visit(n ast.Node) bool {
	if n == nil {
		f.stack = f.stack[:len(f.stack)-1]
		return true
	}
	if !f.node(n) {
		return false
	}
	f.stack = append(f.stack, n)
	return true
}

// ancestor returns the node that is the given number of levels above the current one, or
// nil.
func (f *finder) ancestor(levels int) ast.Node {
	if levels > len(f.stack) {
		return nil
	}
	return f.stack[len(f.stack)-levels]
}

// node adds the mutants of one node, and reports whether to visit its children.
func (f *finder) node(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		f.markTerminating(n.Body.List)
	case *ast.FuncLit:
		f.markTerminating(n.Body.List)
	case *ast.IfStmt:
		if f.isDiagnostic(n.Cond) {
			return false
		}
		f.condition(n.Cond)
	case *ast.CaseClause:
		// The cases of a switch without a tag are conditions. ancestor(1) is the switch's body.
		if s, ok := f.ancestor(2).(*ast.SwitchStmt); ok && s.Tag == nil {
			for _, cond := range n.List {
				f.condition(cond)
			}
		}
	case *ast.ExprStmt:
		if f.isDiagnostic(n.X) {
			return false
		}
		f.statement(n)
	case *ast.AssignStmt:
		if slices.ContainsFunc(n.Lhs, f.isDiagnostic) {
			return false
		}
		if n.Tok != token.DEFINE { // deleting a declaration would not compile
			f.statement(n)
		}
	case *ast.IncDecStmt:
		if f.isDiagnostic(n.X) {
			return false
		}
		f.statement(n)
	case *ast.BranchStmt:
		if n.Tok == token.BREAK || n.Tok == token.CONTINUE {
			f.statement(n)
		}
	case *ast.ReturnStmt:
		if !f.ends[n] {
			f.statement(n)
		}
	case *ast.BinaryExpr:
		if f.pkg.TypesInfo.Types[n].Value == nil { // constant expressions must stay constant
			f.binary(n)
		}
	case *ast.CallExpr:
		if s, ok := n.Fun.(*ast.SelectorExpr); ok && declaredIn(f.pkg.TypesInfo.Uses[s.Sel], "fmt", "slog") {
			return false // only builds a message
		}
		f.call(n)
	}
	return true
}

// markTerminating records the statements that end a function. Deleting a return there
// would not compile.
func (f *finder) markTerminating(list []ast.Stmt) {
	if len(list) == 0 {
		return
	}
	s := list[len(list)-1]
	f.ends[s] = true
	switch s := s.(type) {
	case *ast.BlockStmt:
		f.markTerminating(s.List)
	case *ast.LabeledStmt:
		f.markTerminating([]ast.Stmt{s.Stmt})
	case *ast.IfStmt:
		f.markTerminating(s.Body.List)
		if s.Else != nil {
			f.markTerminating([]ast.Stmt{s.Else})
		}
	case *ast.SwitchStmt:
		f.markTerminating(s.Body.List)
		for _, c := range s.Body.List {
			f.markTerminating(c.(*ast.CaseClause).Body)
		}
	case *ast.TypeSwitchStmt:
		for _, c := range s.Body.List {
			f.markTerminating(c.(*ast.CaseClause).Body)
		}
	}
}

// isDiagnostic reports whether an expression concerns assertions, coverage points,
// logging, statistics or locks. Mutating those cannot affect a single-threaded run's
// results.
func (f *finder) isDiagnostic(e ast.Expr) bool {
	found := false
	ast.Inspect(e, func(n ast.Node) bool {
		i, ok := n.(*ast.Ident)
		if !ok {
			_, function := n.(*ast.FuncLit)
			return !function
		}
		switch obj := f.pkg.TypesInfo.Uses[i].(type) {
		case *types.Builtin:
			found = found || i.Name == "panic"
		case *types.Func:
			found = found || i.Name == "check" && obj.Signature().Params().Len() == 0 || declaredIn(obj, "assert", "sync")
		case *types.Const:
			found = found || declaredIn(obj, "assert")
		case *types.Var:
			found = found || strings.EqualFold(i.Name, "stats") || isLogType(obj.Type())
		}
		return true
	})
	return found
}

// declaredIn reports whether obj belongs to a package with one of these names.
func declaredIn(obj types.Object, packages ...string) bool {
	return obj != nil && obj.Pkg() != nil && slices.Contains(packages, obj.Pkg().Name())
}

// isLogType reports whether t is a type of log/slog, a log line, or a slice of either.
func isLogType(t types.Type) bool {
	if s, ok := t.(*types.Slice); ok {
		t = s.Elem()
	}
	n, ok := types.Unalias(t).(*types.Named)
	return ok && (declaredIn(n.Obj(), "slog") || n.Obj().Name() == "Line")
}

// statement adds the mutant that deletes s. It skips statements in other positions than a block or a case,
// such as the initializer of an if, where they cannot be wrapped.
func (f *finder) statement(s ast.Stmt) {
	switch f.ancestor(1).(type) {
	case *ast.BlockStmt, *ast.CaseClause:
		n := f.mutant(s, "without %s", f.quote(s))
		f.wrap(s.Pos(), s.End(), "if !lever.On("+n+") { ", " }")
	}
}

// condition adds the mutant that negates e. It skips chains of && or ||, whose operands
// are deleted instead.
func (f *finder) condition(e ast.Expr) {
	if b, ok := ast.Unparen(e).(*ast.BinaryExpr); ok && logical(b.Op) || !f.boolean(e) {
		return
	}
	n := f.mutant(e, "%s negated", f.quote(e))
	f.wrap(e.Pos(), e.End(), "((", ") != lever.On("+n+"))")
}

func logical(op token.Token) bool { return op == token.LAND || op == token.LOR }

// boolean reports whether e is a non-constant expression of type bool.
func (f *finder) boolean(e ast.Expr) bool {
	t := f.pkg.TypesInfo.Types[e]
	b, ok := t.Type.(*types.Basic)
	return ok && t.Value == nil && b.Info()&types.IsBoolean != 0
}

// binary adds the mutants of a binary expression.
func (f *finder) binary(b *ast.BinaryExpr) {
	switch b.Op {
	case token.LAND, token.LOR:
		f.operand(b, b.X)
		f.operand(b, b.Y)
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		f.bound(b)
	case token.EQL, token.NEQ:
		f.equality(b)
	case token.ADD, token.SUB:
		f.sum(b)
	}
}

// operand adds the mutant that deletes one operand of a chain of && or ||, by making it true or false
// respectively. It skips an operand that continues the chain, which is visited later, and nil checks of
// pointers, whose deletion would only panic. It also skips constants.
func (f *finder) operand(chain *ast.BinaryExpr, e ast.Expr) {
	if b, ok := e.(*ast.BinaryExpr); ok && (b.Op == chain.Op || f.pointer(b.X) && f.pkg.TypesInfo.Types[b.Y].IsNil()) || !f.boolean(e) {
		return
	}
	n := f.mutant(e, "%s without %s", f.quote(chain), f.quote(e))
	if chain.Op == token.LAND {
		f.wrap(e.Pos(), e.End(), "(", " || lever.On("+n+"))")
	} else {
		f.wrap(e.Pos(), e.End(), "(", " && !lever.On("+n+"))")
	}
}

func (f *finder) pointer(e ast.Expr) bool {
	_, ok := f.pkg.TypesInfo.TypeOf(e).Underlying().(*types.Pointer)
	return ok
}

// bounds describes the mutants of each comparison: the function of package lever that implements them,
// the operator of the first mutant, and how the second shifts the bound.
var bounds = map[token.Token]struct{ name, other, off string }{
	token.LSS: {"Less", "<=", "- 1"}, token.LEQ: {"AtMost", "<", "+ 1"},
	token.GTR: {"More", ">=", "+ 1"}, token.GEQ: {"AtLeast", ">", "- 1"},
}

// bound adds the two off-by-one mutants of an integer comparison.
func (f *finder) bound(b *ast.BinaryExpr) {
	if !f.integer(b.X) || !f.integer(b.Y) {
		return
	}
	form := bounds[b.Op]
	// The two mutants get consecutive numbers, so the call needs only the first. `a < b` becomes a call of
	// lever.Less with n, a and b: text can only be inserted, so the operator is put in a comment.
	n := f.mutant(b, "%s uses %s", f.quote(b), form.other)
	f.mutant(b, "%s has its bound %s", f.quote(b), form.off)
	f.wrap(b.Pos(), b.End(), "lever."+form.name+"("+n+", ", ")")
	f.wrap(b.OpPos, b.OpPos+token.Pos(len(b.Op.String())), ", /*", "*/")
}

// equality adds the mutant that negates an == or != comparison. It skips conditions and
// operands of && or ||, which have their own mutants.
func (f *finder) equality(b *ast.BinaryExpr) {
	switch above := f.ancestor(1).(type) {
	case *ast.IfStmt, *ast.ForStmt, *ast.CaseClause:
		return
	case *ast.BinaryExpr:
		if logical(above.Op) {
			return
		}
	}
	f.condition(b)
}

// sum adds the off-by-one mutant of an integer addition or subtraction, unless it is part of a longer sum. It
// skips times, which are in nanoseconds, and capacity hints, since neither would have an effect.
func (f *finder) sum(b *ast.BinaryExpr) {
	if above, ok := f.ancestor(1).(*ast.BinaryExpr); ok && (above.Op == token.ADD || above.Op == token.SUB) || !f.integer(b) || f.time(b) || f.isCapacityHint(b) {
		return
	}
	// The mutant adds one, except that it takes one from x+1, as if the +1 had been forgotten.
	by, words := "Up", "more"
	if v := f.pkg.TypesInfo.Types[b.Y].Value; b.Op == token.ADD && v != nil && constant.Compare(v, token.EQL, constant.MakeInt64(1)) {
		by, words = "Down", "less"
	}
	n := f.mutant(b, "%s is one %s", f.quote(b), words)
	f.wrap(b.Pos(), b.End(), "lever."+by+"("+n+", ", ")")
}

func (f *finder) integer(e ast.Expr) bool {
	b, ok := f.pkg.TypesInfo.TypeOf(e).Underlying().(*types.Basic)
	return ok && b.Info()&types.IsInteger != 0
}

func (f *finder) time(e ast.Expr) bool {
	n, ok := types.Unalias(f.pkg.TypesInfo.TypeOf(e)).(*types.Named)
	return ok && (n.Obj().Name() == "Duration" || n.Obj().Name() == "Instant")
}

// isCapacityHint reports whether e is an argument of make other than the length of a slice.
func (f *finder) isCapacityHint(e ast.Expr) bool {
	c, ok := f.ancestor(1).(*ast.CallExpr)
	if !ok || f.builtin(c) != "make" {
		return false
	}
	_, slice := f.pkg.TypesInfo.TypeOf(c).Underlying().(*types.Slice)
	return !slice || len(c.Args) == 3 && c.Args[2] == e
}

// builtin returns the name of the builtin function that c calls, or "".
func (f *finder) builtin(c *ast.CallExpr) string {
	if i, ok := c.Fun.(*ast.Ident); ok && f.pkg.TypesInfo.Types[i].IsBuiltin() {
		return i.Name
	}
	return ""
}

// call adds the mutants of a call: min and max are exchanged, and other calls have
// adjacent arguments swapped.
func (f *finder) call(c *ast.CallExpr) {
	t := f.pkg.TypesInfo.Types[c.Fun]
	switch name := f.builtin(c); {
	case (name == "min" || name == "max") && len(c.Args) == 2 && f.pkg.TypesInfo.Types[c].Value == nil:
		other := map[string]string{"min": "max", "max": "min"}[name]
		n := f.mutant(c, "%s replaced by %s", f.quote(c), other)
		// Insert a call of lever.Min or lever.Max, and put the original "min(" or "max(" in a comment.
		f.wrap(c.Pos(), c.Lparen+1, "lever."+strings.ToUpper(name[:1])+name[1:]+"("+n+", /*", "*/")
	case name == "" && !t.IsType():
		for i := 1; i < len(c.Args); i++ {
			f.swap(c, c.Args[i-1], c.Args[i])
		}
	}
}

// swap adds the mutant that swaps two adjacent arguments. They must be different variables, because the
// rewritten code evaluates each twice, and of one comparable type that is no interface, because lever.Other
// compares them.
func (f *finder) swap(c *ast.CallExpr, a, b ast.Expr) {
	t := f.pkg.TypesInfo.TypeOf(a)
	if !f.variable(a) || !f.variable(b) || !types.Identical(t, f.pkg.TypesInfo.TypeOf(b)) || !types.Comparable(t) || types.IsInterface(t) || f.quote(a) == f.quote(b) {
		return
	}
	n := f.mutant(c, "%s with %s and %s swapped", f.quote(c), f.quote(a), f.quote(b))
	f.wrap(a.Pos(), a.End(), "lever.Other("+n+", ", ", "+f.source(b)+")")
	f.wrap(b.Pos(), b.End(), "lever.Other("+n+", ", ", "+f.source(a)+")")
}

// variable reports whether e is a variable or a field of one.
func (f *finder) variable(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		_, ok := f.pkg.TypesInfo.Uses[e].(*types.Var)
		return ok
	case *ast.SelectorExpr:
		return f.variable(e.X) && f.variable(e.Sel)
	}
	return false
}

// mutant registers a mutant and returns its number, as text for the inserted code. Numbers start at 1 and run
// through all files.
func (f *finder) mutant(n ast.Node, format string, args ...any) string {
	m := Mutant{File: f.name, Line: f.pkg.Fset.Position(n.Pos()).Line, Func: f.fn, Change: fmt.Sprintf(format, args...)}
	f.found = append(f.found, m)
	return fmt.Sprint(f.before + len(f.found))
}

func (f *finder) offset(p token.Pos) int { return f.pkg.Fset.Position(p).Offset }

func (f *finder) source(n ast.Node) string {
	return string(f.text[f.offset(n.Pos()):f.offset(n.End())])
}

// quote returns a node's source on one line, shortened to 80 characters.
func (f *finder) quote(n ast.Node) string {
	s := []rune(strings.Join(strings.Fields(f.source(n)), " "))
	if len(s) > 80 {
		s = append(s[:79], '…')
	}
	return "`" + string(s) + "`"
}
