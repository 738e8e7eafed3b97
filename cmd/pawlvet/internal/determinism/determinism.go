// Package determinism reports code that could make two runs of one seed
// differ: clocks, goroutines, channels, locks, unseeded randomness, the
// operating system, map order, addresses, floating point, and state that
// outlives a run.
//
// The rules apply to the simulator and to the broker's core. The core is a state
// machine: a host (the real process or the simulator) calls its Step method with
// events, and gives it an Env for the clock, disk, network, randomness and log.
//
// Each finding names the rule and the fix. A line that is safe for a reason the
// analyzer cannot see needs a waiver, a comment at its end or on the line before:
//
//	//pawl:unordered <reason>      map order that is not observable
//	//pawl:total-order <reason>    a comparison under which no two elements are equal
//	//pawl:allow <rule> <reason>   any other rule, by name
//
// A waiver without a reason, or one that waives nothing, is a finding too.
package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
	"path/filepath"
	"reflect"
	"slices"
	"strings"

	"golang.org/x/tools/go/analysis"
	"golang.org/x/tools/go/analysis/passes/inspect"
	"golang.org/x/tools/go/ast/inspector"
)

// Analyzer applies every rule to a package. Covers reports which packages it is meant for.
// Its result is the number of waivers in the package.
var Analyzer = &analysis.Analyzer{
	Name:       "determinism",
	Doc:        "report sources of nondeterminism in the broker core and the simulator",
	Requires:   []*analysis.Analyzer{inspect.Analyzer},
	Run:        run,
	ResultType: reflect.TypeFor[int](),
}

// deterministicTrees are the folders whose packages must be deterministic, apart from those under exemptTrees.
var (
	deterministicTrees = []string{"broker", "internal", "sim", "storage/journaldir", "storage/record"}
	exemptTrees        = []string{
		// These do real I/O.
		"broker/server", "broker/registry/registryhttp", "internal/objstore/backend", "internal/sys", "internal/testutil",
		"sim/cli", "sim/mutants", "sim/playground",
		// Users' schemas and records have floating-point numbers, and the formats' libraries start goroutines. They
		// never run on the event loop.
		"broker/registry/schema",
		// It has build constraints, and counts the coverage points of the whole process.
		"internal/assert",
	}
)

// Covers reports whether the package, named relative to the module, must be
// deterministic.
func Covers(pkg string) bool {
	contains := func(tree string) bool { return within(pkg, tree) }
	return slices.ContainsFunc(deterministicTrees, contains) && !slices.ContainsFunc(exemptTrees, contains)
}

func within(pkg, root string) bool { return pkg == root || strings.HasPrefix(pkg, root+"/") }

// checker holds the state of one package's analysis.
type checker struct {
	pass    *analysis.Pass
	waivers waivers
}

// run checks one package and its waivers, and returns the number of all its waivers, valid or not.
func run(pass *analysis.Pass) (any, error) {
	c := &checker{pass: pass, waivers: collectWaivers(pass)}
	c.checkFiles()
	ins := pass.ResultOf[inspect.Analyzer].(*inspector.Inspector)
	ins.WithStack(nil, func(n ast.Node, push bool, stack []ast.Node) bool {
		if push && !c.inTest(n) {
			c.checkNode(n, stack)
		}
		return true
	})
	return c.waivers.reportInvalid(pass), nil
}

// checkNode checks one syntax node, which is the last element of stack.
func (c *checker) checkNode(n ast.Node, stack []ast.Node) {
	switch n := n.(type) {
	case *ast.GoStmt:
		c.report(n, "goroutine", "goroutine: the scheduler decides its order; submit a job to Env.Disk, or do it in the host")
	case *ast.SelectStmt, *ast.SendStmt, *ast.ChanType:
		c.report(n, "channel", "channel: results arrive as events, through Step")
	case *ast.UnaryExpr:
		switch n.Op {
		case token.ARROW:
			c.report(n, "channel", "channel: results arrive as events, through Step")
		// checkWrite reports writes to package-level variables. Taking the address of one counts as a write.
		case token.AND:
			c.checkWrite(n.X, stack)
		}
	case *ast.RangeStmt:
		c.checkRange(n)
		c.checkAssignment(n.Key, n.Tok, stack)
		c.checkAssignment(n.Value, n.Tok, stack)
	case *ast.Ident:
		c.checkUse(n)
	case *ast.ImportSpec:
		c.checkImport(n)
	case *ast.CallExpr:
		c.checkCall(n, stack)
	case *ast.BinaryExpr:
		c.checkArithmetic(n, n.Op)
	case *ast.AssignStmt:
		for _, left := range n.Lhs {
			c.checkAssignment(left, n.Tok, stack)
			// A compound assignment such as += does arithmetic.
			if n.Tok != token.ASSIGN && n.Tok != token.DEFINE {
				c.checkFloat(left, n)
			}
		}
	case *ast.IncDecStmt:
		c.checkWrite(n.X, stack)
		c.checkFloat(n.X, n)
	}
}

// checkCall checks calls of builtins and of the functions that have their own rule.
func (c *checker) checkCall(n *ast.CallExpr, stack []ast.Node) {
	switch obj := c.callee(n).(type) {
	case *types.Builtin:
		switch obj.Name() {
		case "recover":
			c.report(n, "recover", "recover: it hides an assertion that failed; let the host end the node")
		case "print", "println":
			c.report(n, "os", "%s writes to the process's stderr: use Env.Log", obj.Name())
		case "delete", "clear", "copy":
			c.checkWrite(n.Args[0], stack)
		}
	case *types.Func:
		c.checkOrder(n, obj, stack)
		c.checkFormat(n, obj)
		c.checkProtobufString(n, obj)
		c.checkPointerReceiver(n, obj, stack)
	}
}

// callee returns the object that a call names, or nil if the function is not given by a name.
func (c *checker) callee(n *ast.CallExpr) types.Object {
	switch f := ast.Unparen(n.Fun).(type) {
	case *ast.Ident:
		return c.pass.TypesInfo.Uses[f]
	case *ast.SelectorExpr:
		return c.pass.TypesInfo.Uses[f.Sel]
	case *ast.IndexExpr: // an instantiation of a generic function
		return c.callee(&ast.CallExpr{Fun: f.X})
	}
	return nil
}

// checkFiles reports platform-specific files, build constraints and linkname directives.
func (c *checker) checkFiles() {
	for _, f := range c.pass.Files {
		if c.inTest(f) {
			continue
		}
		if hasPlatformSuffix(c.pass.Fset.Position(f.Package).Filename) {
			c.report(f.Name, "build", "file for one platform: the core is the same everywhere; move it to the I/O layer")
		}
		for _, g := range f.Comments {
			for _, line := range g.List {
				switch {
				case strings.HasPrefix(line.Text, "//go:build"):
					c.report(f.Name, "build", "build constraint: the core is the same everywhere; move it to the I/O layer")
				case strings.HasPrefix(line.Text, "//go:linkname"):
					c.report(line, "runtime", "linkname reaches into the runtime: use Env")
				}
			}
		}
	}
	// Files that are excluded on this platform have no syntax tree, so their findings go to another file.
	for _, name := range c.pass.IgnoredFiles {
		if last := len(c.pass.Files) - 1; last >= 0 && !strings.HasSuffix(name, "_test.go") {
			c.report(c.pass.Files[last].Name, "build",
				"%s is left out on this platform: the core is the same everywhere; move it to the I/O layer", filepath.Base(name))
		}
	}
}

// hasPlatformSuffix reports whether a file's name ends in an operating system or
// architecture.
func hasPlatformSuffix(file string) bool {
	base := strings.TrimSuffix(filepath.Base(file), ".go")
	for _, platform := range []string{"linux", "darwin", "windows", "freebsd", "unix", "wasm", "js", "amd64", "arm64", "386"} {
		if strings.HasSuffix(base, "_"+platform) {
			return true
		}
	}
	return false
}

func (c *checker) inTest(n ast.Node) bool {
	return strings.HasSuffix(c.pass.Fset.Position(n.Pos()).Filename, "_test.go")
}

// report reports a finding, unless a waiver of the rule covers its line.
func (c *checker) report(n ast.Node, rule, format string, args ...any) {
	if c.waivers.waive(c.pass.Fset.Position(n.Pos()), rule) {
		return
	}
	c.pass.Reportf(n.Pos(), format+" ["+rule+"]", args...)
}
