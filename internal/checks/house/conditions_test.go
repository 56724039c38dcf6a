package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"testing"
)

// TestPlainConditions is for the packages in which a condition that is misread loses records.
func TestPlainConditions(t *testing.T) {
	inspect(t, obscurity, streaming+"partition", streaming+"replication", streaming+"commitlog/layout")
	inspect(t, obscurity, elections...)
}

// TestOneStatementALine is for the packages that decide who leads. Add a package when you rework it.
func TestOneStatementALine(t *testing.T) { inspect(t, crowding, elections...) }

var elections = []string{streaming + "admission", streaming + "health", streaming + "witness", streaming + "inquiry", controller}

// inspect reports the advice for each node of some packages.
func inspect(t *testing.T, advise func(ast.Node) string, packages ...string) {
	for _, p := range list(t, packages...) {
		for _, name := range p.GoFiles {
			positions := token.NewFileSet()
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			reported := token.NoPos
			for node := range ast.Preorder(file) {
				if advice := advise(node); advice != "" && node.Pos() != reported {
					t.Errorf("%s: %s", positions.Position(node.Pos()), advice)
					reported = node.Pos()
				}
			}
		}
	}
}

// termsMax is the longest condition that needs no names for its parts.
const termsMax = 3

func crowding(node ast.Node) (advice string) {
	const hidden = "an assignment needs a line of its own before the condition"
	assigns := func(init ast.Stmt) bool {
		assignment, ok := init.(*ast.AssignStmt)
		return ok && assignment.Tok != token.DEFINE
	}
	switch node := node.(type) {
	case *ast.IfStmt:
		if assigns(node.Init) {
			return hidden
		}
	case *ast.SwitchStmt:
		if assigns(node.Init) {
			return hidden
		}
	case *ast.AssignStmt:
		if len(node.Rhs) > 1 {
			return "each assignment needs a line of its own"
		}
	case *ast.BinaryExpr:
		if terms(node) > termsMax {
			return "a part of this condition needs a name"
		}
	}
	return ""
}

// terms counts the operands of && and ||.
func terms(e ast.Expr) int {
	switch e := e.(type) {
	case *ast.ParenExpr:
		return terms(e.X)
	case *ast.UnaryExpr:
		return terms(e.X)
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			return terms(e.X) + terms(e.Y)
		}
	}
	return 1
}

func obscurity(node ast.Node) (advice string) {
	is := func(e ast.Expr, op token.Token) bool {
		binary, ok := e.(*ast.BinaryExpr)
		return ok && binary.Op == op
	}
	switch node := node.(type) {
	case *ast.BinaryExpr:
		if node.Op == token.LOR && (is(node.X, token.LAND) || is(node.Y, token.LAND)) {
			return "&& within || needs a name, or parentheses"
		}
	case *ast.IfStmt:
		switch node.Init.(type) {
		case *ast.ExprStmt, *ast.IncDecStmt:
			return "a call or an increment needs a line of its own before the if"
		}
	}
	return ""
}
