package rule

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/expr-lang/expr"
	"github.com/expr-lang/expr/ast"
	"github.com/expr-lang/expr/vm"
)

const maxNodes = 1000

// expression is a compiled text of expr.
type expression struct {
	source  string
	line    int // in its file
	program *vm.Program
	names   names
	isTime  bool // the result, as far as the compiler knows
}

// names collects the identifiers of an expression.
type names map[string]bool

func (n names) Visit(node *ast.Node) {
	if id, ok := (*node).(*ast.IdentifierNode); ok {
		n[id.Value] = true
	}
}

// compile compiles twice, because the calls that the meter adds hide types and count as nodes.
func compile(source string, line int, checks ...expr.Option) (*expression, error) {
	e := &expression{source: strings.TrimSpace(source), line: line, names: names{}}
	base := append(language(), expr.Patch(findShadowed(e.source)))
	typed, err := expr.Compile(e.source, slices.Concat(base, checks, []expr.Option{expr.Patch(e.names)})...)
	switch {
	case e.names["now"]:
		err = errors.New("a rule has no clock: use time, the time of the message")
	case e.names["$env"]:
		err = errors.New("$env is not available: use the names themselves")
	case err == nil:
		e.isTime = typed.Node().Type() == reflect.TypeFor[time.Time]()
		e.program, err = expr.Compile(e.source, slices.Concat(base, metered())...)
	}
	if err != nil {
		return nil, fmt.Errorf("line %d: %w", line, err)
	}
	return e, nil
}

// language is expr without its clock, and without the random order of maps.
func language() []expr.Option {
	return slices.AppendSeq([]expr.Option{
		expr.Env(&scope{}), expr.MaxNodes(maxNodes), expr.DisableBuiltin("now"),
		fromUnix("fromUnix", "seconds", time.Second),
		fromUnix("fromUnixMilli", "milliseconds", time.Millisecond),
		fromUnix("fromUnixNano", "nanoseconds", time.Nanosecond),
		expr.Function("fromJSON", fromJSON, new(func(string) any)),
		inKeyOrder("keys", func(k string, _ any) any { return k }),
		inKeyOrder("values", func(_ string, v any) any { return v }),
		inKeyOrder("toPairs", func(k string, v any) any { return []any{k, v} }),
	}, maps.Values(byteFunctions))
}

// fromJSON is that of expr, but it keeps the value of numbers.
func fromJSON(args ...any) (any, error) {
	text, ok := args[0].(string)
	if !ok {
		return nil, fmt.Errorf("fromJSON needs text, not %T", args[0])
	}
	v, err := Raw(text).Repaired().decode()
	if err != nil {
		return nil, fmt.Errorf("fromJSON: %w", err)
	}
	return v, nil
}

// fromUnix reads a time since 1970, as a number or as the text of one. An integer is exact, and a float is
// good for microseconds.
func fromUnix(name, units string, unit time.Duration) expr.Option {
	const most = 1e11 // seconds until the year 5138: a larger number counts a smaller unit
	perSecond := int64(time.Second / unit)
	return expr.Function(name, func(args ...any) (any, error) {
		text := fmt.Sprint(args[0])
		count, err := strconv.ParseFloat(text, 64)
		seconds := count / float64(perSecond)
		if err != nil || math.IsNaN(seconds) || math.Abs(seconds) > most {
			return nil, fmt.Errorf("%s needs %s since 1970, not %.40q", name, units, text)
		}
		if whole, err := strconv.ParseInt(text, 10, 64); err == nil {
			return time.Unix(whole/perSecond, whole%perSecond*int64(unit)).UTC(), nil
		}
		return time.UnixMicro(int64(math.Round(seconds * 1e6))).UTC(), nil
	}, new(func(any) time.Time))
}

func inKeyOrder(name string, pick func(key string, value any) any) expr.Option {
	return expr.Function(name, func(args ...any) (any, error) {
		m, ok := portable(args[0]).(map[string]any)
		if !ok {
			return nil, fmt.Errorf("%s needs a map, not %T", name, args[0])
		}
		list := make([]any, 0, len(m))
		for _, k := range slices.Sorted(maps.Keys(m)) {
			list = append(list, pick(k, m[k]))
		}
		return list, nil
	}, new(func(any) []any))
}

func (e *expression) eval(in *Input) (any, error) {
	in.provide(e.names)
	in.scope.steps = in.budget()
	in.machine.MemoryBudget = uint(in.scope.steps)
	v, err := in.machine.Run(e.program, &in.scope)
	if err == nil {
		err = in.scope.charge(v, 0)
	}
	if err == nil {
		err = in.spend(max(0, in.budget()-in.scope.steps))
	}
	if err != nil && errors.Is(err, in.scope.decodeErr) {
		return nil, in.scope.decodeErr
	}
	if err != nil {
		what, _, _ := strings.Cut(err.Error(), "\n")
		if strings.Contains(what, "<nil>") {
			what += ": a field is missing or null"
		}
		return nil, fmt.Errorf("line %d: %s in %s", e.line, what, e.source)
	}
	return portable(v), nil
}

// portable gives all maps text keys and all lists one type, so that targets meet few types.
func portable(v any) any {
	if _, ok := v.([]byte); ok {
		return v
	}
	switch r := reflect.ValueOf(v); r.Kind() {
	case reflect.Map:
		m := make(map[string]any, r.Len())
		for k, item := range r.Seq2() {
			m[fmt.Sprint(k.Interface())] = portable(item.Interface())
		}
		return m
	case reflect.Slice, reflect.Array:
		list := make([]any, r.Len())
		for i := range list {
			list[i] = portable(r.Index(i).Interface())
		}
		return list
	default:
		return v
	}
}
