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
	for _, p := range list(t, streaming+"admission", streaming+"health", streaming+"partition", streaming+"replication", streaming+"commitlog/layout", streaming+"inquiry", controller) {
		for _, name := range p.GoFiles {
			positions := token.NewFileSet()
			file, err := parser.ParseFile(positions, filepath.Join(p.Dir, name), nil, 0)
			if err != nil {
				t.Fatal(err)
			}
			for node := range ast.Preorder(file) {
				if advice := obscurity(node); advice != "" {
					t.Errorf("%s: %s", positions.Position(node.Pos()), advice)
				}
			}
		}
	}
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
