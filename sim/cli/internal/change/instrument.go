package change

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"

	"github.com/pawlbroker/pawl/sim/mutants"
)

// switchPackage has the counters of pawlsim mutate. Unlike those of go build -cover, they can count conditions.
const switchPackage = module + "sim/mutants/mutantswitch"

// Point is a changed statement, or one outcome of a changed condition.
type Point struct {
	Position  string // FILE:LINE
	Function  string // NAME or TYPE.NAME
	Condition string // empty for a statement
	Outcome   bool   // the point of false follows that of true
	After     string // for a statement, the position of the previous one, or else of its block
	Returns   bool   // it is a return statement
	// SimulatorOnly says that pawl does not contain the code, so the point is no decision of the product.
	SimulatorOnly bool
	reached       bool
}

// instrumenter adds counters to one file, without changing its line numbers.
type instrumenter struct {
	*Change
	file     *token.File
	function string
	changed  map[int]bool
	inserted map[token.Pos]string
	// owners has the innermost statement of each line, and starts says where a statement's counter belongs.
	owners map[int]ast.Node
	starts map[ast.Node]token.Pos
	after  map[ast.Node]string // see Point.After
}

func (c *Change) instrument(name, text string, changed map[int]bool) error {
	files := token.NewFileSet()
	syntax, err := parser.ParseFile(files, name, text, parser.SkipObjectResolution)
	if err != nil || len(changed) == 0 {
		return err
	}
	in := instrumenter{
		Change: c, file: files.File(syntax.Pos()), changed: changed,
		inserted: map[token.Pos]string{}, owners: map[int]ast.Node{}, starts: map[ast.Node]token.Pos{}, after: map[ast.Node]string{},
	}
	for _, decl := range syntax.Decls {
		in.function = functionName(decl)
		ast.Inspect(decl, in.findStatements)
		ast.Inspect(decl, in.addCounters)
		if d, ok := decl.(*ast.GenDecl); ok && d.Tok != token.IMPORT && in.hasChangedLine(d, nil) {
			c.Unmeasured = append(c.Unmeasured, in.position(d)+": a declaration, whose uses are not counted")
		}
	}
	if len(in.inserted) > 0 {
		in.inserted[syntax.Name.End()] = fmt.Sprintf("; import _mutantswitch %q", switchPackage)
	}
	var out strings.Builder
	for i := range len(text) {
		out.WriteString(in.inserted[in.file.Pos(i)] + text[i:i+1])
	}
	c.Edits = append(c.Edits, mutants.Edit{File: name, Old: text, New: out.String()})
	return nil
}

func functionName(decl ast.Decl) string {
	f, ok := decl.(*ast.FuncDecl)
	if !ok {
		return "var"
	}
	if f.Recv.NumFields() == 0 {
		return f.Name.Name
	}
	receiver, _, _ := strings.Cut(types.ExprString(f.Recv.List[0].Type), "[")
	return strings.TrimPrefix(receiver, "*") + "." + f.Name.Name
}

func (in *instrumenter) position(n ast.Node) string {
	return fmt.Sprintf("%s:%d", in.file.Name(), in.file.Line(n.Pos()))
}

func (in *instrumenter) lines(n ast.Node) (lines []int) {
	for line := in.file.Line(n.Pos()); line <= in.file.Line(n.End()); line++ {
		lines = append(lines, line)
	}
	return lines
}

// hasChangedLine reports whether n has a changed line with the given owner.
func (in *instrumenter) hasChangedLine(n, owner ast.Node) bool {
	return slices.ContainsFunc(in.lines(n), func(line int) bool { return in.changed[line] && in.owners[line] == owner })
}

// findStatements fills owners and starts. A case counts as a statement that begins after its colon.
func (in *instrumenter) findStatements(n ast.Node) bool {
	var body []ast.Stmt
	switch n := n.(type) {
	case *ast.BlockStmt:
		body = n.List
	case *ast.CaseClause:
		body, in.starts[n] = n.Body, n.Colon+1
	case *ast.CommClause:
		body, in.starts[n] = n.Body, n.Colon+1
	}
	previous := n
	for _, s := range body {
		in.starts[s], in.after[s] = s.Pos(), in.position(previous)
		if _, isCase := s.(*ast.CaseClause); !isCase {
			previous = s
		}
		for _, line := range in.lines(s) {
			in.owners[line] = s
		}
	}
	return true
}

func (in *instrumenter) addCounters(n ast.Node) bool {
	if start, ok := in.starts[n]; ok && (in.changed[in.file.Line(n.Pos())] || in.hasChangedLine(n, n)) {
		_, returns := n.(*ast.ReturnStmt)
		in.inserted[start] += in.counter(Point{Position: in.position(n), After: in.after[n], Returns: returns}) + ";"
	}
	switch n := n.(type) {
	case *ast.GenDecl:
		return n.Tok != token.CONST
	case *ast.CallExpr: // an assertion is never false
		return !strings.HasPrefix(types.ExprString(n.Fun), "assert.")
	case *ast.IfStmt:
		in.addCondition(n.Cond)
	case *ast.ForStmt:
		in.addCondition(n.Cond)
	case *ast.SwitchStmt:
		if n.Tag == nil {
			for _, clause := range n.Body.List {
				for _, e := range clause.(*ast.CaseClause).List {
					in.addCondition(e)
				}
			}
		}
	case *ast.BinaryExpr:
		if isLogical(n) {
			in.addCondition(n.X)
			in.addCondition(n.Y)
		}
	}
	return true
}

func isLogical(e ast.Expr) bool {
	b, ok := ast.Unparen(e).(*ast.BinaryExpr)
	return ok && (b.Op == token.LAND || b.Op == token.LOR)
}

// addCondition counts both outcomes of e, unless it consists of further conditions.
func (in *instrumenter) addCondition(e ast.Expr) {
	if e == nil || isLogical(e) || !slices.ContainsFunc(in.lines(e), func(line int) bool { return in.changed[line] }) {
		return
	}
	ifTrue := in.counter(Point{Position: in.position(e), Condition: types.ExprString(e), Outcome: true})
	ifFalse := in.counter(Point{Position: in.position(e), Condition: types.ExprString(e), Outcome: false})
	// A comparison is untyped, so it suits an e of any boolean type.
	in.inserted[e.Pos()] += "("
	in.inserted[e.End()] = " && " + ifTrue + " == false || " + ifFalse + " == true)" + in.inserted[e.End()]
}

// counter adds a point, and returns an expression that counts it and is false.
func (in *instrumenter) counter(p Point) string {
	p.Function = in.function
	in.Points = append(in.Points, p)
	return fmt.Sprintf("_mutantswitch.On(%d)", len(in.Points))
}
