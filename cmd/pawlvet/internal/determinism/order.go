package determinism

import (
	"go/ast"
	"go/types"
)

const mapAdvice = "map order differs in every run: range over slices.Sorted(maps.Keys(m)), or add //pawl:unordered and why the order is unobservable"

// checkRange reports a range loop over a map.
func (c *checker) checkRange(n *ast.RangeStmt) {
	if t := c.pass.TypesInfo.TypeOf(n.X); t != nil {
		if _, ok := coreType(t).(*types.Map); ok {
			c.report(n, "unordered", "%s", mapAdvice)
		}
	}
}

// coreType returns the underlying type of t or, for a type parameter, that of its constraint.
func coreType(t types.Type) types.Type {
	if p, ok := t.(*types.TypeParam); ok {
		if i, ok := p.Constraint().Underlying().(*types.Interface); ok && i.NumEmbeddeds() == 1 {
			switch e := i.EmbeddedType(0).(type) {
			case *types.Union:
				return e.Term(0).Type().Underlying()
			default:
				return e.Underlying()
			}
		}
	}
	return t.Underlying()
}

// checkOrder reports calls that expose map order, and unstable sorts.
func (c *checker) checkOrder(n *ast.CallExpr, f *types.Func, stack []ast.Node) {
	switch f.FullName() {
	case "maps.Keys", "maps.Values", "maps.All":
		if !c.isDirectlySorted(stack) {
			c.report(n, "unordered", "maps.%s: %s", f.Name(), mapAdvice)
		}
	case "(reflect.Value).MapRange", "(reflect.Value).MapKeys":
		c.report(n, "unordered", "reflect's %s: map order differs in every run; sort by a key, or add //pawl:unordered and why", f.Name())
	case "sort.Slice", "sort.Sort":
		c.report(n, "total-order", "%s may order equal elements differently in another version of Go: use %s, or add //pawl:total-order and why none are equal",
			f.FullName(), map[string]string{"Slice": "sort.SliceStable", "Sort": "sort.Stable"}[f.Name()])
	case "slices.SortFunc", "slices.SortedFunc":
		c.report(n, "total-order", "%s may order equal elements differently in another version of Go: use slices.%s, or add //pawl:total-order and why none are equal",
			f.FullName(), map[string]string{"SortFunc": "SortStableFunc", "SortedFunc": "SortedStableFunc"}[f.Name()])
	}
}

// isDirectlySorted reports whether the call at the end of the stack is the argument of a
// sort whose result does not depend on the input order.
func (c *checker) isDirectlySorted(stack []ast.Node) bool {
	if len(stack) < 2 {
		return false
	}
	outer, ok := stack[len(stack)-2].(*ast.CallExpr)
	if !ok {
		return false
	}
	f, ok := c.callee(outer).(*types.Func)
	if !ok {
		return false
	}
	switch f.FullName() {
	// SortedStableFunc would leave equal elements in map order. SortedFunc has its own finding, unless a
	// waiver states that its order is total.
	case "slices.Sorted", "slices.SortedFunc":
		return true
	}
	return false
}
