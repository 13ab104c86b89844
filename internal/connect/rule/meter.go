package rule

import (
	"encoding/json"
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
	// These also round exact numbers: all of them for a calculation, and decimals for a test of equality.
	chargeNumeric  = "charge numeric"
	chargeCompared = "charge compared"
	// chargeText also refuses text that is not UTF-8.
	chargeText = "charge text"
	// roundNumber rounds a single number, at no charge.
	roundNumber   = "round number"
	decodePayload = "decode payload"
)

var errBudget = errors.New("the expression exceeds its budget")

func metered() []expr.Option {
	return []expr.Option{
		expr.Patch(meter{}),
		expr.Function(chargeSize, func(args ...any) (any, error) {
			return args[1], args[0].(*scope).charge(args[1], 0)
		}),
		chargeAndRound(chargeNumeric, false),
		chargeAndRound(chargeCompared, true),
		expr.Function(chargeText, func(args ...any) (any, error) {
			err := args[0].(*scope).charge(args[1], 0)
			if err == nil && hasBinaryText(portable(args[1])) {
				err = errBinaryText
			}
			return args[1], err
		}),
		expr.Function(roundNumber, func(args ...any) (any, error) {
			v := args[1]
			if _, exact := v.(json.Number); exact {
				v, _ = rounded(v, false)
			}
			return v, nil
		}),
		expr.Function(decodePayload, func(args ...any) (any, error) { return args[0].(*scope).payload() }),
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

func chargeAndRound(name string, keepIntegers bool) expr.Option {
	return expr.Function(name, func(args ...any) (any, error) {
		if err := args[0].(*scope).charge(args[1], 0); err != nil {
			return nil, err
		}
		v, _ := rounded(args[1], keepIntegers)
		return v, nil
	})
}

// meter puts a charge around operands, and a call in the place of the name payload.
type meter struct{}

func (meter) Visit(node *ast.Node) {
	switch n := (*node).(type) {
	case *ast.IdentifierNode:
		if n.Value == "payload" {
			ast.Patch(node, call(decodePayload))
		}
	case *ast.UnaryNode:
		if n.Operator == "-" || n.Operator == "+" {
			wrap(&n.Node, roundNumber)
		}
	case *ast.BinaryNode:
		if !slices.Contains([]string{"&&", "and", "||", "or", "??", ".."}, n.Operator) {
			charge := chargeNumeric
			if slices.Contains([]string{"==", "!=", "in"}, n.Operator) {
				charge = chargeCompared
			}
			wrap(&n.Left, charge)
			// The compiler makes two comparisons of "in 1..9", and no list.
			if r, ok := n.Right.(*ast.BinaryNode); !ok || r.Operator != ".." {
				wrap(&n.Right, charge)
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
		case "len", "first", "last":
		case "type":
			wrapAll(n.Arguments, roundNumber)
		case "toJSON":
			wrapAll(n.Arguments, chargeText)
		case "sum", "sortBy":
			meterOrdering(n)
		case "float", "abs", "ceil", "floor", "round", "min", "max", "mean", "median", "sort":
			wrapAll(n.Arguments, chargeNumeric)
		case "int":
			wrapAll(n.Arguments, chargeCompared) // too large an integer is an error
		case "uniq":
			wrapAll(n.Arguments, chargeSquare)
		default:
			wrapAll(n.Arguments, chargeSize)
		}
	}
}

// meterOrdering rounds what sum and sortBy calculate with: the result of the predicate, or else the list.
func meterOrdering(n *ast.BuiltinNode) {
	charge := chargeNumeric
	for _, argument := range n.Arguments {
		if p, ok := argument.(*ast.PredicateNode); ok {
			wrap(&p.Node, roundNumber)
			charge = chargeSize
		}
	}
	wrapAll(n.Arguments, charge)
}

func call(name string, arguments ...ast.Node) *ast.CallNode {
	return &ast.CallNode{
		Callee:    &ast.IdentifierNode{Value: name},
		Arguments: append([]ast.Node{&ast.IdentifierNode{Value: "$env"}}, arguments...),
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
		ast.Patch(node, call(charge, *node))
	}
}

// charge takes the size of a value from the steps that are left.
func (s *scope) charge(v any, depth int) error {
	s.steps--
	switch v := v.(type) {
	case nil, bool, int, float64:
	case string:
		s.steps -= len(v) / bytesPerStep
	case json.Number:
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
