package mutate

// This file finds the places to mutate. At each it inserts a call into package mutantswitch, which behaves like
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
	pkg            *packages.Package
	text           []byte
	fileName       string            // file name, relative to the module
	funcName       string            // name of the function being visited
	funcLines      Lines             // of that function
	stack          []ast.Node        // ancestors of the current node
	terminating    map[ast.Stmt]bool // statements that end their function
	earlierMutants int               // number of mutants in earlier files
	found          []Mutant          // mutants in this file
	insertions     []insertion       // text that implements them
}

// visitFile visits every function of a file.
func (f *finder) visitFile(file *ast.File) {
	f.terminating = map[ast.Stmt]bool{}
	for _, d := range file.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil && !isDiagnosticFunc(fn) {
			f.funcName, f.funcLines = qualifiedName(fn), f.lines(fn)
			ast.Inspect(fn, f.visit)
		}
	}
}

func qualifiedName(fn *ast.FuncDecl) string {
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
	if !f.mutateNode(n) {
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

// mutateNode adds the mutants of one node, and reports whether to visit its children.
func (f *finder) mutateNode(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		f.markTerminating(n.Body.List)
	case *ast.FuncLit:
		f.markTerminating(n.Body.List)
	case *ast.IfStmt:
		if f.isDiagnostic(n.Cond) {
			return false
		}
		f.negateCondition(n.Cond)
	case *ast.CaseClause:
		// The cases of a switch without a tag are conditions. ancestor(1) is the switch's body.
		if s, ok := f.ancestor(2).(*ast.SwitchStmt); ok && s.Tag == nil {
			for _, cond := range n.List {
				f.negateCondition(cond)
			}
		}
	case *ast.ExprStmt:
		if f.isDiagnostic(n.X) {
			return false
		}
		f.deleteStatement(n)
	case *ast.AssignStmt:
		if slices.ContainsFunc(n.Lhs, f.isDiagnostic) {
			return false
		}
		if n.Tok != token.DEFINE { // deleting a declaration would not compile
			f.deleteStatement(n)
		}
	case *ast.IncDecStmt:
		if f.isDiagnostic(n.X) {
			return false
		}
		f.deleteStatement(n)
	case *ast.BranchStmt:
		if n.Tok == token.BREAK || n.Tok == token.CONTINUE {
			f.deleteStatement(n)
		}
	case *ast.ReturnStmt:
		if !f.terminating[n] {
			f.deleteStatement(n)
		}
	case *ast.BinaryExpr:
		if f.pkg.TypesInfo.Types[n].Value == nil { // constant expressions must stay constant
			f.mutateBinary(n)
		}
	case *ast.CallExpr:
		if s, ok := n.Fun.(*ast.SelectorExpr); ok && declaredIn(f.pkg.TypesInfo.Uses[s.Sel], "fmt", "slog") {
			return false // only builds a message
		}
		f.mutateCall(n)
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
	f.terminating[s] = true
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
		ident, ok := n.(*ast.Ident)
		if !ok {
			_, isFuncLit := n.(*ast.FuncLit)
			return !isFuncLit
		}
		found = found || f.isDiagnosticIdent(ident)
		return true
	})
	return found
}

func (f *finder) isDiagnosticIdent(ident *ast.Ident) bool {
	switch obj := f.pkg.TypesInfo.Uses[ident].(type) {
	case *types.Builtin:
		return ident.Name == "panic"
	case *types.Func:
		isInvariantCheck := ident.Name == "check" && obj.Signature().Params().Len() == 0
		return isInvariantCheck || declaredIn(obj, "assert", "sync")
	case *types.Const:
		return declaredIn(obj, "assert")
	case *types.Var:
		return strings.EqualFold(ident.Name, "stats") || isLogType(obj.Type())
	}
	return false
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

// deleteStatement adds the mutant that deletes s. It skips statements in other positions than a block or a case,
// such as the initializer of an if, where they cannot be wrapped.
func (f *finder) deleteStatement(s ast.Stmt) {
	switch f.ancestor(1).(type) {
	case *ast.BlockStmt, *ast.CaseClause:
		n := f.addMutant(s, "without %s", f.quote(s))
		f.wrap(s.Pos(), s.End(), "if !mutantswitch.On("+n+") { ", " }")
	}
}

// negateCondition adds the mutant that negates e. It skips chains of && or ||, whose operands
// are deleted instead.
func (f *finder) negateCondition(e ast.Expr) {
	if b, ok := ast.Unparen(e).(*ast.BinaryExpr); ok && isLogical(b.Op) {
		return
	}
	if !f.isBoolean(e) {
		return
	}
	n := f.addMutant(e, "%s negated", f.quote(e))
	f.wrap(e.Pos(), e.End(), "((", ") != mutantswitch.On("+n+"))")
}

func isLogical(op token.Token) bool { return op == token.LAND || op == token.LOR }

// isBoolean reports whether e is a non-constant expression of type bool.
func (f *finder) isBoolean(e ast.Expr) bool {
	t := f.pkg.TypesInfo.Types[e]
	b, ok := t.Type.(*types.Basic)
	return ok && t.Value == nil && b.Info()&types.IsBoolean != 0
}

// mutateBinary adds the mutants of a binary expression.
func (f *finder) mutateBinary(b *ast.BinaryExpr) {
	switch b.Op {
	case token.LAND, token.LOR:
		f.deleteOperand(b, b.X)
		f.deleteOperand(b, b.Y)
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		f.shiftBound(b)
	case token.EQL, token.NEQ:
		f.negateEquality(b)
	case token.ADD, token.SUB:
		f.shiftSum(b)
	}
}

// deleteOperand adds the mutant that deletes one operand of a chain of && or ||, by making it true or false
// respectively. It skips an operand that continues the chain, which is visited later, and nil checks of
// pointers, whose deletion would only panic. It also skips constants.
func (f *finder) deleteOperand(chain *ast.BinaryExpr, e ast.Expr) {
	if b, ok := e.(*ast.BinaryExpr); ok {
		continuesChain := b.Op == chain.Op
		if continuesChain || f.isPointer(b.X) && f.pkg.TypesInfo.Types[b.Y].IsNil() {
			return
		}
	}
	if !f.isBoolean(e) {
		return
	}
	n := f.addMutant(e, "%s without %s", f.quote(chain), f.quote(e))
	if chain.Op == token.LAND {
		f.wrap(e.Pos(), e.End(), "(", " || mutantswitch.On("+n+"))")
	} else {
		f.wrap(e.Pos(), e.End(), "(", " && !mutantswitch.On("+n+"))")
	}
}

func (f *finder) isPointer(e ast.Expr) bool {
	_, ok := f.pkg.TypesInfo.TypeOf(e).Underlying().(*types.Pointer)
	return ok
}

// comparisons describes the mutants of each comparison: the function of package mutantswitch that implements them,
// the operator of the first mutant, and how the second shifts the bound.
var comparisons = map[token.Token]struct{ switchFunc, otherOp, shift string }{
	token.LSS: {"Less", "<=", "- 1"}, token.LEQ: {"AtMost", "<", "+ 1"},
	token.GTR: {"More", ">=", "+ 1"}, token.GEQ: {"AtLeast", ">", "- 1"},
}

// shiftBound adds the two off-by-one mutants of an integer comparison.
func (f *finder) shiftBound(b *ast.BinaryExpr) {
	if !f.isInteger(b.X) || !f.isInteger(b.Y) {
		return
	}
	form := comparisons[b.Op]
	// The two mutants get consecutive numbers, so the call needs only the first. `a < b` becomes a call of
	// mutantswitch.Less with n, a and b: text can only be inserted, so the operator is put in a comment.
	n := f.addMutant(b, "%s uses %s", f.quote(b), form.otherOp)
	f.addMutant(b, "%s has its bound %s", f.quote(b), form.shift)
	f.wrap(b.Pos(), b.End(), "mutantswitch."+form.switchFunc+"("+n+", ", ")")
	f.wrap(b.OpPos, b.OpPos+token.Pos(len(b.Op.String())), ", /*", "*/")
}

// negateEquality adds the mutant that negates an == or != comparison. It skips conditions and
// operands of && or ||, which have their own mutants.
func (f *finder) negateEquality(b *ast.BinaryExpr) {
	switch parent := f.ancestor(1).(type) {
	case *ast.IfStmt, *ast.ForStmt, *ast.CaseClause:
		return
	case *ast.BinaryExpr:
		if isLogical(parent.Op) {
			return
		}
	}
	f.negateCondition(b)
}

// shiftSum adds the off-by-one mutant of an integer addition or subtraction, unless it is part of a longer sum. It
// skips times, which are in nanoseconds, and capacity hints, since neither would have an effect.
func (f *finder) shiftSum(b *ast.BinaryExpr) {
	parent, ok := f.ancestor(1).(*ast.BinaryExpr)
	inLongerSum := ok && (parent.Op == token.ADD || parent.Op == token.SUB)
	if inLongerSum || !f.isInteger(b) || f.isTime(b) || f.isCapacityHint(b) {
		return
	}
	// The mutant adds one, except that it takes one from x+1, as if the +1 had been forgotten.
	switchFunc, direction := "Up", "more"
	if v := f.pkg.TypesInfo.Types[b.Y].Value; b.Op == token.ADD && v != nil && constant.Compare(v, token.EQL, constant.MakeInt64(1)) {
		switchFunc, direction = "Down", "less"
	}
	n := f.addMutant(b, "%s is one %s", f.quote(b), direction)
	f.wrap(b.Pos(), b.End(), "mutantswitch."+switchFunc+"("+n+", ", ")")
}

func (f *finder) isInteger(e ast.Expr) bool {
	b, ok := f.pkg.TypesInfo.TypeOf(e).Underlying().(*types.Basic)
	return ok && b.Info()&types.IsInteger != 0
}

func (f *finder) isTime(e ast.Expr) bool {
	n, ok := types.Unalias(f.pkg.TypesInfo.TypeOf(e)).(*types.Named)
	return ok && (n.Obj().Name() == "Duration" || n.Obj().Name() == "Instant")
}

// isCapacityHint reports whether e is an argument of make other than the length of a slice.
func (f *finder) isCapacityHint(e ast.Expr) bool {
	c, ok := f.ancestor(1).(*ast.CallExpr)
	if !ok || f.builtinName(c) != "make" {
		return false
	}
	_, isSlice := f.pkg.TypesInfo.TypeOf(c).Underlying().(*types.Slice)
	return !isSlice || len(c.Args) == 3 && c.Args[2] == e
}

// builtinName returns the name of the builtin function that c calls, or "".
func (f *finder) builtinName(c *ast.CallExpr) string {
	if i, ok := c.Fun.(*ast.Ident); ok && f.pkg.TypesInfo.Types[i].IsBuiltin() {
		return i.Name
	}
	return ""
}

// mutateCall adds the mutants of a call: min and max are exchanged, and other calls have
// adjacent arguments swapped.
func (f *finder) mutateCall(c *ast.CallExpr) {
	t := f.pkg.TypesInfo.Types[c.Fun]
	name := f.builtinName(c)
	switch {
	case (name == "min" || name == "max") && len(c.Args) == 2 && f.pkg.TypesInfo.Types[c].Value == nil:
		other := map[string]string{"min": "max", "max": "min"}[name]
		n := f.addMutant(c, "%s replaced by %s", f.quote(c), other)
		// Insert a call of mutantswitch.Min or mutantswitch.Max, and put the original "min(" or "max(" in a comment.
		f.wrap(c.Pos(), c.Lparen+1, "mutantswitch."+strings.ToUpper(name[:1])+name[1:]+"("+n+", /*", "*/")
	case name == "" && !t.IsType():
		for i := 1; i < len(c.Args); i++ {
			f.swapArguments(c, c.Args[i-1], c.Args[i])
		}
	}
}

// swapArguments adds the mutant that swaps two adjacent arguments. They must be different variables, because the
// rewritten code evaluates each twice, and of one comparable type that is no interface, because mutantswitch.Other
// compares them.
func (f *finder) swapArguments(c *ast.CallExpr, a, b ast.Expr) {
	t := f.pkg.TypesInfo.TypeOf(a)
	if !f.isVariable(a) || !f.isVariable(b) || f.quote(a) == f.quote(b) {
		return
	}
	if !types.Identical(t, f.pkg.TypesInfo.TypeOf(b)) || !types.Comparable(t) || types.IsInterface(t) {
		return
	}
	n := f.addMutant(c, "%s with %s and %s swapped", f.quote(c), f.quote(a), f.quote(b))
	f.wrap(a.Pos(), a.End(), "mutantswitch.Other("+n+", ", ", "+f.source(b)+")")
	f.wrap(b.Pos(), b.End(), "mutantswitch.Other("+n+", ", ", "+f.source(a)+")")
}

// isVariable reports whether e is a variable or a field of one.
func (f *finder) isVariable(e ast.Expr) bool {
	switch e := e.(type) {
	case *ast.Ident:
		_, ok := f.pkg.TypesInfo.Uses[e].(*types.Var)
		return ok
	case *ast.SelectorExpr:
		return f.isVariable(e.X) && f.isVariable(e.Sel)
	}
	return false
}

// addMutant registers a mutant and returns its number, as text for the inserted code. Numbers start at 1 and run
// through all files.
func (f *finder) addMutant(n ast.Node, format string, args ...any) string {
	m := Mutant{File: f.fileName, Lines: f.lines(n), Func: f.funcName, Change: fmt.Sprintf(format, args...), funcLines: f.funcLines}
	f.found = append(f.found, m)
	return fmt.Sprint(f.earlierMutants + len(f.found))
}

func (f *finder) lines(n ast.Node) Lines {
	return Lines{f.pkg.Fset.Position(n.Pos()).Line, f.pkg.Fset.Position(n.End()).Line + 1}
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
