package main

import (
	"go/ast"
	"go/constant"
	"go/token"
	"go/types"
	"strings"
)

// growableConstants lists the exported constants whose value may grow between releases, because they give the number of
// values in an enumeration, name its newest value or are a capacity. apidiff reports any changed constant as incompatible.
// That is right for an ordinary value of an enumeration, and the syntax does not distinguish the two, so the
// list names the exceptions.
var growableConstants = []string{
	"broker/health.Columns",
	"broker/metadata.NewestLevel",
	"broker/wire.LinkCount",
	"broker/predict.Kinds",
	"sim/mutate/lever.Most",
	"sim/simdisk.Faults",
	"sim/swarm.FaultKinds",
}

// updateGrownConstants keeps apidiff from reporting a constant that has grown. counts names the constants that
// may grow, in the form of growableConstants. It rewrites the type information of the released source tree:
// each grown constant gets its current value, and array types whose length depends on it are resized.
func updateGrownConstants(released, current tree, counts []string) {
	for _, count := range counts {
		path, name, _ := strings.Cut(count, ".")
		before, _ := released.lookup(path, name).(*types.Const)
		after, _ := current.lookup(path, name).(*types.Const)
		if before == nil || after == nil || after.Val().Kind() != constant.Int {
			continue
		}
		if constant.Compare(before.Val(), token.LSS, after.Val()) {
			// Overwrite the object in place, so that every reference to it sees the new value.
			*before = *types.NewConst(before.Pos(), before.Pkg(), name, before.Type(), after.Val())
		}
	}
	// Evaluate the length of every array type again, now that the constants have changed.
	for _, p := range released {
		for expr, tv := range p.TypesInfo.Types {
			syntax, _ := expr.(*ast.ArrayType)
			if array, ok := tv.Type.(*types.Array); ok && syntax != nil {
				if length, ok := constant.Int64Val(constant.ToInt(evaluate(p.TypesInfo, syntax.Len))); ok {
					*array = *types.NewArray(array.Elem(), length)
				}
			}
		}
	}
}

// evaluate computes a sum, difference or product of constants from their present
// values. The result is unknown for any other expression.
func evaluate(info *types.Info, expr ast.Expr) constant.Value {
	switch e := ast.Unparen(expr).(type) {
	case *ast.BasicLit:
		return info.Types[e].Value
	case *ast.SelectorExpr:
		return evaluate(info, e.Sel)
	case *ast.Ident:
		if c, ok := info.Uses[e].(*types.Const); ok {
			return c.Val()
		}
	case *ast.BinaryExpr:
		if e.Op == token.ADD || e.Op == token.SUB || e.Op == token.MUL {
			return constant.BinaryOp(evaluate(info, e.X), e.Op, evaluate(info, e.Y))
		}
	}
	return constant.MakeUnknown()
}
