package determinism

import (
	"go/ast"
	"go/token"
	"go/types"
)

// This file reports writes to package-level variables, which would carry state from one simulation run
// into the next.

// checkAssignment reports an assignment to package-level state.
func (c *checker) checkAssignment(left ast.Expr, tok token.Token, stack []ast.Node) {
	if left != nil && tok != token.DEFINE {
		c.checkWrite(left, stack)
	}
}

// checkWrite reports a write to, or the address of, package-level state outside
// init.
func (c *checker) checkWrite(e ast.Expr, stack []ast.Node) {
	v := c.rootPackageVar(e)
	if v == nil || inInit(stack) {
		return
	}
	c.report(e, "global", "package-level variable %s is written: it would carry state from one run into the next; make it a field of the node", v.Name())
}

// checkPointerReceiver reports a call of a pointer method on a package-level variable, which implicitly takes the
// variable's address. It does not report a variable that is already a pointer.
func (c *checker) checkPointerReceiver(n *ast.CallExpr, f *types.Func, stack []ast.Node) {
	recv := f.Signature().Recv()
	sel, ok := ast.Unparen(n.Fun).(*ast.SelectorExpr)
	if recv == nil || !ok {
		return
	}
	if _, isPointerMethod := recv.Type().(*types.Pointer); !isPointerMethod {
		return
	}
	if _, isPointer := c.underlyingType(sel.X).(*types.Pointer); !isPointer {
		c.checkWrite(sel.X, stack)
	}
}

func (c *checker) underlyingType(e ast.Expr) types.Type {
	t := c.pass.TypesInfo.TypeOf(e)
	if t == nil {
		return nil
	}
	return t.Underlying()
}

// rootPackageVar returns the package-level variable that e is a part of, or nil.
func (c *checker) rootPackageVar(e ast.Expr) *types.Var {
	for {
		switch x := ast.Unparen(e).(type) {
		case *ast.IndexExpr:
			e = x.X
		case *ast.StarExpr:
			e = x.X
		case *ast.SelectorExpr:
			if v := packageVar(c.pass.TypesInfo.Uses[x.Sel]); v != nil {
				return v
			}
			e = x.X
		case *ast.Ident:
			return packageVar(c.pass.TypesInfo.Uses[x])
		default:
			return nil
		}
	}
}

func packageVar(obj types.Object) *types.Var {
	v, ok := obj.(*types.Var)
	if !ok || v.IsField() || v.Pkg() == nil || v.Parent() != v.Pkg().Scope() {
		return nil
	}
	return v
}

// inInit reports whether the stack is in an init function, or in no function
// at all: the initialiser of a variable.
func inInit(stack []ast.Node) bool {
	for _, n := range stack {
		if f, ok := n.(*ast.FuncDecl); ok {
			return f.Name.Name == "init" && f.Recv == nil
		}
	}
	return true
}
