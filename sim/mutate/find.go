package mutate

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

// finder finds what may be changed in one file.
type finder struct {
	pkg     *packages.Package
	text    []byte
	name    string // of the file, in the module
	fn      string
	stack   []ast.Node        // above the one that is looked at
	ends    map[ast.Stmt]bool // after which a function ends anyway
	before  int               // mutants of other files
	found   []Mutant          // in this one
	inserts []insert
}

// file looks at every function.
func (f *finder) file(file *ast.File) {
	f.ends = map[ast.Stmt]bool{}
	for _, d := range file.Decls {
		if fn, ok := d.(*ast.FuncDecl); ok && fn.Body != nil && !quiet(fn) {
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

// quiet says whether a function only says something to people, or only asserts.
func quiet(fn *ast.FuncDecl) bool {
	switch fn.Name.Name {
	case "String", "Error", "attrs":
		return true
	case "check":
		return len(fn.Type.Params.List) == 0
	}
	return false
}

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

// above is the node so many levels above the one that is looked at.
func (f *finder) above(levels int) ast.Node {
	if levels > len(f.stack) {
		return nil
	}
	return f.stack[len(f.stack)-levels]
}

// node looks at one node, and reports whether to look into it.
func (f *finder) node(n ast.Node) bool {
	switch n := n.(type) {
	case *ast.FuncDecl:
		f.last(n.Body.List)
	case *ast.FuncLit:
		f.last(n.Body.List)
	case *ast.IfStmt:
		if f.spoken(n.Cond) {
			return false
		}
		f.condition(n.Cond)
	case *ast.CaseClause:
		if s, ok := f.above(2).(*ast.SwitchStmt); ok && s.Tag == nil {
			for _, cond := range n.List {
				f.condition(cond)
			}
		}
	case *ast.ExprStmt:
		if f.spoken(n.X) {
			return false
		}
		f.statement(n)
	case *ast.AssignStmt:
		if slices.ContainsFunc(n.Lhs, f.spoken) {
			return false
		}
		if n.Tok != token.DEFINE {
			f.statement(n)
		}
	case *ast.IncDecStmt:
		if f.spoken(n.X) {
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
		if f.pkg.TypesInfo.Types[n].Value == nil {
			f.binary(n)
		}
	case *ast.CallExpr:
		if s, ok := n.Fun.(*ast.SelectorExpr); ok && from(f.pkg.TypesInfo.Uses[s.Sel], "fmt", "slog") {
			return false // a text
		}
		f.call(n)
	}
	return true
}

// last notes the statements at the end of a function: a return is not to be missing
// there.
func (f *finder) last(list []ast.Stmt) {
	if len(list) == 0 {
		return
	}
	s := list[len(list)-1]
	f.ends[s] = true
	switch s := s.(type) {
	case *ast.BlockStmt:
		f.last(s.List)
	case *ast.LabeledStmt:
		f.last([]ast.Stmt{s.Stmt})
	case *ast.IfStmt:
		f.last(s.Body.List)
		if s.Else != nil {
			f.last([]ast.Stmt{s.Else})
		}
	case *ast.SwitchStmt:
		f.last(s.Body.List)
		for _, c := range s.Body.List {
			f.last(c.(*ast.CaseClause).Body)
		}
	case *ast.TypeSwitchStmt:
		for _, c := range s.Body.List {
			f.last(c.(*ast.CaseClause).Body)
		}
	}
}

// spoken says whether something is about what people are told (assertions, marks, lines
// of a log, statistics) or about locks, of which a run needs none.
func (f *finder) spoken(e ast.Expr) bool {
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
			found = found || i.Name == "check" && obj.Signature().Params().Len() == 0 || from(obj, "assert", "sync")
		case *types.Const:
			found = found || from(obj, "assert")
		case *types.Var:
			found = found || strings.EqualFold(i.Name, "stats") || speaks(obj.Type())
		}
		return true
	})
	return found
}

// from says whether something is of one of these packages.
func from(obj types.Object, packages ...string) bool {
	return obj != nil && obj.Pkg() != nil && slices.Contains(packages, obj.Pkg().Name())
}

// speaks says whether a type is of log/slog, or lines of a log.
func speaks(t types.Type) bool {
	if s, ok := t.(*types.Slice); ok {
		t = s.Elem()
	}
	n, ok := types.Unalias(t).(*types.Named)
	return ok && (from(n.Obj(), "slog") || n.Obj().Name() == "Line")
}

// statement is one that may be missing.
func (f *finder) statement(s ast.Stmt) {
	switch f.above(1).(type) {
	case *ast.BlockStmt, *ast.CaseClause:
		n := f.mutant(s, "without %s", f.quote(s))
		f.wrap(s.Pos(), s.End(), "if !lever.On("+n+") { ", " }")
	}
}

// condition may be the other way round. If it has elements, each of them may be missing
// instead.
func (f *finder) condition(e ast.Expr) {
	if b, ok := ast.Unparen(e).(*ast.BinaryExpr); ok && logical(b.Op) || !f.boolean(e) {
		return
	}
	n := f.mutant(e, "%s negated", f.quote(e))
	f.wrap(e.Pos(), e.End(), "((", ") != lever.On("+n+"))")
}

func logical(op token.Token) bool { return op == token.LAND || op == token.LOR }

// boolean says whether something is a plain bool, and no constant.
func (f *finder) boolean(e ast.Expr) bool {
	t := f.pkg.TypesInfo.Types[e]
	b, ok := t.Type.(*types.Basic)
	return ok && t.Value == nil && b.Info()&types.IsBoolean != 0
}

func (f *finder) binary(b *ast.BinaryExpr) {
	switch b.Op {
	case token.LAND, token.LOR:
		f.element(b, b.X)
		f.element(b, b.Y)
	case token.LSS, token.LEQ, token.GTR, token.GEQ:
		f.bound(b)
	case token.EQL, token.NEQ:
		f.answer(b)
	case token.ADD, token.SUB:
		f.sum(b)
	}
}

// element is one of a chain of && or ||, and may be missing, unless it is there to keep
// what follows from nil.
func (f *finder) element(chain *ast.BinaryExpr, e ast.Expr) {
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

var bounds = map[token.Token]struct{ name, other, off string }{
	token.LSS: {"Less", "<=", "- 1"}, token.LEQ: {"AtMost", "<", "+ 1"},
	token.GTR: {"More", ">=", "+ 1"}, token.GEQ: {"AtLeast", ">", "- 1"},
}

// bound is a comparison with a bound that may be one off, either way.
func (f *finder) bound(b *ast.BinaryExpr) {
	if !f.integer(b.X) || !f.integer(b.Y) {
		return
	}
	form := bounds[b.Op]
	n := f.mutant(b, "%s uses %s", f.quote(b), form.other)
	f.mutant(b, "%s has its bound %s", f.quote(b), form.off)
	f.wrap(b.Pos(), b.End(), "lever."+form.name+"("+n+", ", ")")
	f.wrap(b.OpPos, b.OpPos+token.Pos(len(b.Op.String())), ", /*", "*/")
}

// answer is a comparison that may be the other way round. Those that are conditions, or
// elements, are looked at as such.
func (f *finder) answer(b *ast.BinaryExpr) {
	switch above := f.above(1).(type) {
	case *ast.IfStmt, *ast.ForStmt, *ast.CaseClause:
		return
	case *ast.BinaryExpr:
		if logical(above.Op) {
			return
		}
	}
	f.condition(b)
}

// sum is one that may be one off. One more or less is nothing for a time, which is in
// nanoseconds, or where it is how much room there is to be.
func (f *finder) sum(b *ast.BinaryExpr) {
	if above, ok := f.above(1).(*ast.BinaryExpr); ok && (above.Op == token.ADD || above.Op == token.SUB) || !f.integer(b) || f.time(b) || f.room(b) {
		return
	}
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

func (f *finder) room(e ast.Expr) bool {
	c, ok := f.above(1).(*ast.CallExpr)
	if !ok || f.builtin(c) != "make" {
		return false
	}
	_, slice := f.pkg.TypesInfo.TypeOf(c).Underlying().(*types.Slice)
	return !slice || len(c.Args) == 3 && c.Args[2] == e
}

// builtin is the name of the builtin function that is called, or empty.
func (f *finder) builtin(c *ast.CallExpr) string {
	if i, ok := c.Fun.(*ast.Ident); ok && f.pkg.TypesInfo.Types[i].IsBuiltin() {
		return i.Name
	}
	return ""
}

// call is one of which two arguments may be swapped, or a minimum that may be the
// maximum.
func (f *finder) call(c *ast.CallExpr) {
	t := f.pkg.TypesInfo.Types[c.Fun]
	switch name := f.builtin(c); {
	case (name == "min" || name == "max") && len(c.Args) == 2 && f.pkg.TypesInfo.Types[c].Value == nil:
		other := map[string]string{"min": "max", "max": "min"}[name]
		n := f.mutant(c, "%s replaced by %s", f.quote(c), other)
		f.wrap(c.Pos(), c.Lparen+1, "lever."+strings.ToUpper(name[:1])+name[1:]+"("+n+", /*", "*/")
	case name == "" && !t.IsType():
		for i := 1; i < len(c.Args); i++ {
			f.swap(c, c.Args[i-1], c.Args[i])
		}
	}
}

// swap is two arguments that stand side by side. Both are read twice then.
func (f *finder) swap(c *ast.CallExpr, a, b ast.Expr) {
	t := f.pkg.TypesInfo.TypeOf(a)
	if !f.variable(a) || !f.variable(b) || !types.Identical(t, f.pkg.TypesInfo.TypeOf(b)) || !types.Comparable(t) || types.IsInterface(t) || f.quote(a) == f.quote(b) {
		return
	}
	n := f.mutant(c, "%s with %s and %s swapped", f.quote(c), f.quote(a), f.quote(b))
	f.wrap(a.Pos(), a.End(), "lever.Other("+n+", ", ", "+f.source(b)+")")
	f.wrap(b.Pos(), b.End(), "lever.Other("+n+", ", ", "+f.source(a)+")")
}

// variable says whether something is a variable, or a field of one.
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

// mutant adds one, and returns its number.
func (f *finder) mutant(n ast.Node, format string, args ...any) string {
	m := Mutant{File: f.name, Line: f.pkg.Fset.Position(n.Pos()).Line, Func: f.fn, Change: fmt.Sprintf(format, args...)}
	f.found = append(f.found, m)
	return fmt.Sprint(f.before + len(f.found))
}

func (f *finder) offset(p token.Pos) int { return f.pkg.Fset.Position(p).Offset }

func (f *finder) source(n ast.Node) string {
	return string(f.text[f.offset(n.Pos()):f.offset(n.End())])
}

// quote is the source of a node on one line, and not too long.
func (f *finder) quote(n ast.Node) string {
	s := []rune(strings.Join(strings.Fields(f.source(n)), " "))
	if len(s) > 80 {
		s = append(s[:79], '…')
	}
	return "`" + string(s) + "`"
}
