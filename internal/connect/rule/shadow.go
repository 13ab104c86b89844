package rule

import (
	"slices"

	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/parser"
)

// shadowable are names that a let may reuse, as it may those of the byte functions. expr refuses that, so each
// new name would break the files that have a variable of that name.
var shadowable = []string{"qos", "retain", "properties", "item", "index", "username"}

// shadowed renames the variables of an expression that hide a name of the language.
type shadowed map[string]bool

type visitor func(node *ast.Node)

func (v visitor) Visit(node *ast.Node) { v(node) }

func findShadowed(source string) shadowed {
	found := shadowed{}
	if tree, err := parser.Parse(source); err == nil { // else the compiler reports the error
		ast.Walk(&tree.Node, visitor(func(node *ast.Node) {
			if let, ok := (*node).(*ast.VariableDeclaratorNode); ok {
				found[let.Name] = slices.Contains(shadowable, let.Name) || byteFunctions[let.Name] != nil
			}
		}))
	}
	return found
}

func (s shadowed) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.VariableDeclaratorNode:
		if s[n.Name] {
			n.Name = "let " + n.Name
		}
	case *ast.IdentifierNode:
		if s[n.Value] {
			n.Value = "let " + n.Value
		}
	}
}
