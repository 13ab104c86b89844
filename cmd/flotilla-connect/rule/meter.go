package rule

import (
	"errors"
	"reflect"
	"slices"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
)

// expr bounds what an expression allocates, but not its time: loops can nest, and a small list can hold
// itself a billion times over. The meter charges each operand by its size before an operation sees it.
// A timer would not do: a repeated message could then have another fate than the first one.
const (
	baseSteps    = 1_000_000
	stepsPerByte = 2 // of the payload, so that a large message can be read
	bytesPerStep = 4 // of a text
	maxDepth     = 1000
)

// No expression can spell these names.
const (
	chargeSize   = "charge size"
	chargeSquare = "charge square"
)

var errBudget = errors.New("the expression exceeds its budget")

func metered() []expr.Option {
	return []expr.Option{
		expr.Patch(meter{}),
		expr.Function(chargeSize, func(args ...any) (any, error) {
			return args[1], args[0].(*scope).charge(args[1], 0)
		}),
		expr.Function(chargeSquare, func(args ...any) (any, error) {
			s, list := args[0].(*scope), reflect.ValueOf(args[1])
			for i := 0; list.Kind() == reflect.Slice && i < list.Len(); i += 2 {
				if err := s.charge(args[1], 0); err != nil {
					return nil, err
				}
			}
			return args[1], nil
		}),
	}
}

// meter puts a charge around operands.
type meter struct{}

func (meter) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.BinaryNode:
		if !slices.Contains([]string{"&&", "and", "||", "or", "??", ".."}, n.Operator) {
			wrap(&n.Left, chargeSize)
			// The compiler makes two comparisons of "in 1..9", and no list.
			if r, ok := n.Right.(*ast.BinaryNode); !ok || r.Operator != ".." {
				wrap(&n.Right, chargeSize)
			}
		}
	case *ast.MemberNode:
		wrap(&n.Property, chargeSize)
	case *ast.PredicateNode:
		wrap(&n.Node, chargeSize)
	case *ast.CallNode:
		wrapAll(n.Arguments, chargeSize)
	case *ast.BuiltinNode:
		switch n.Name {
		case "len", "first", "last", "type":
		case "uniq":
			wrapAll(n.Arguments, chargeSquare)
		default:
			wrapAll(n.Arguments, chargeSize)
		}
	}
}

func wrapAll(nodes []ast.Node, charge string) {
	for i := range nodes {
		wrap(&nodes[i], charge)
	}
}

func wrap(node *ast.Node, charge string) {
	switch (*node).(type) {
	case *ast.NilNode, *ast.BoolNode, *ast.IntegerNode, *ast.FloatNode, *ast.StringNode, *ast.PredicateNode:
	default:
		ast.Patch(node, &ast.CallNode{
			Callee:    &ast.IdentifierNode{Value: charge},
			Arguments: []ast.Node{&ast.IdentifierNode{Value: "$env"}, *node},
		})
	}
}

// charge takes the size of a value from the steps that are left.
func (s *scope) charge(v any, depth int) error {
	s.steps--
	switch v := v.(type) {
	case nil, bool, int, float64:
	case string:
		s.steps -= len(v) / bytesPerStep
	case []byte:
		s.steps -= len(v) / bytesPerStep
	default:
		r := reflect.ValueOf(v)
		if k := r.Kind(); k != reflect.Map && k != reflect.Slice && k != reflect.Array {
			break
		}
		for key, item := range r.Seq2() {
			if text, ok := key.Interface().(string); ok {
				s.steps -= len(text) / bytesPerStep
			}
			if depth > maxDepth || s.charge(item.Interface(), depth+1) != nil {
				return errBudget
			}
		}
	}
	if s.steps < 0 {
		return errBudget
	}
	return nil
}
