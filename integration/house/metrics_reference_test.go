package house

import (
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/lib/reference"
)

const metricsIntro = `# Metrics reference

Each node serves Prometheus metrics at ` + "`/metrics`" + ` on its admin port, in addition to the standard metrics of
the Go runtime and the process. A metric with labels may be absent until it has a value. See
[Monitoring](../monitoring.md) for scraping, dashboards and alerts, and the [glossary](../glossary.md) for terms.
Names and labels call a session queue ` + "`inbox`" + `. In the backup metrics, ` + "`target`" + ` is the value of ` + "`backup.target`" + `.

## Broker

`

// TestReferenceIsCurrent generates the metrics reference. It reads the source code because no single process
// exposes all metrics. TestMetrics in integration/admin compares the page with a real scrape.
func TestReferenceIsCurrent(t *testing.T) {
	found := map[string]metric{}
	for path, text := range readSources(t) {
		if strings.HasSuffix(path, "_test.go") || strings.HasPrefix(path, "integration/") ||
			!strings.Contains(string(text), "prometheus.New") && !strings.Contains(string(text), "promauto.With") {
			continue
		}
		file, err := parser.ParseFile(token.NewFileSet(), path, text, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		s := metricScope{values: map[string][]string{}, funcs: map[string]*ast.FuncLit{}, emit: func(m metric) {
			if !strings.HasPrefix(m.name, "flotilla_") || strings.HasSuffix(m.name, "_") || m.help == "" {
				t.Errorf("%s: cannot determine the name or help text of metric %+v", path, m)
			}
			found[m.name] = m
		}}
		ast.Inspect(file, s.visit)
	}
	broker := reference.Header("Name", "Type", "Labels", "Meaning")
	connector := broker
	for _, name := range slices.Sorted(maps.Keys(found)) {
		m := found[name]
		row := reference.Row(reference.Code(name), m.kind, reference.Code(strings.Join(m.labels, "`, `")),
			reference.Text(m.help))
		if strings.HasPrefix(name, "flotilla_connector_") {
			connector += row
		} else {
			broker += row
		}
	}
	reference.Check(t, "metrics.md", metricsIntro+broker+
		"\n## Connectors\n\n[`flotilla-connect`](../connect.md) serves these metrics.\n\n"+connector)
}

type metric struct {
	name, kind, help string
	labels           []string
}

// metricScope evaluates just enough Go to find the arguments of Prometheus constructors: string constants,
// lists of labels, and local helper functions.
type metricScope struct {
	values map[string][]string
	funcs  map[string]*ast.FuncLit
	emit   func(metric)
}

func (s metricScope) visit(node ast.Node) bool {
	switch n := node.(type) {
	case *ast.ValueSpec:
		for i, value := range n.Values {
			s.values[n.Names[i].Name] = s.eval(value)
		}
	case *ast.AssignStmt:
		for i, value := range n.Rhs {
			name, ok := n.Lhs[i].(*ast.Ident)
			if !ok {
				continue
			}
			if f, ok := value.(*ast.FuncLit); ok {
				s.funcs[name.Name] = f
				return false
			}
			s.values[name.Name] = s.eval(value)
		}
	case *ast.CallExpr:
		switch f := n.Fun.(type) {
		case *ast.Ident:
			s.inline(f.Name, n.Args)
		case *ast.SelectorExpr:
			if pkg, ok := f.X.(*ast.Ident); ok && (pkg.Name == "prometheus" || pkg.Name == "with") { // with is a promauto.Factory
				s.constructor(f.Sel.Name, n.Args)
			}
		}
	}
	return true
}

// inline visits the body of a local function with its parameters bound to args.
func (s metricScope) inline(name string, args []ast.Expr) {
	f := s.funcs[name]
	if f == nil {
		return
	}
	inner := metricScope{values: maps.Clone(s.values), funcs: maps.Clone(s.funcs), emit: s.emit}
	delete(inner.funcs, name)
	for _, param := range f.Type.Params.List {
		for _, id := range param.Names {
			n := min(1, len(args))
			if _, variadic := param.Type.(*ast.Ellipsis); variadic {
				n = len(args)
			}
			inner.values[id.Name], args = s.eval(args[:n]...), args[n:]
		}
	}
	ast.Inspect(f.Body, inner.visit)
}

func (s metricScope) constructor(name string, args []ast.Expr) {
	if name == "NewDesc" {
		m := metric{name: s.text(args[0]), kind: "gauge", help: s.text(args[1]), labels: s.eval(args[2:]...)}
		if strings.HasSuffix(m.name, "_total") {
			m.kind = "counter"
		}
		s.emit(m)
		return
	}
	for _, kind := range []string{"Counter", "Gauge", "Histogram", "Summary"} {
		if !strings.HasPrefix(name, "New"+kind) {
			continue
		}
		opts := map[string]ast.Expr{}
		ast.Inspect(args[0], func(node ast.Node) bool {
			pair, ok := node.(*ast.KeyValueExpr)
			if ok {
				opts[pair.Key.(*ast.Ident).Name] = pair.Value
			}
			return !ok
		})
		s.emit(metric{
			name: strings.Join(s.eval(opts["Namespace"], opts["Subsystem"], opts["Name"]), "_"),
			kind: strings.ToLower(kind), help: s.text(opts["Help"]),
			labels: append(s.eval(opts["ConstLabels"]), s.eval(args[1:]...)...),
		})
	}
}

func (s metricScope) text(e ast.Expr) string { return strings.Join(s.eval(e), "") }

// eval returns the strings that the expressions stand for. Of a map, it returns the keys.
func (s metricScope) eval(list ...ast.Expr) (out []string) {
	for _, expr := range list {
		switch e := expr.(type) {
		case *ast.BasicLit:
			if text, err := strconv.Unquote(e.Value); err == nil {
				out = append(out, text)
			}
		case *ast.Ident:
			out = append(out, s.values[e.Name]...)
		case *ast.BinaryExpr:
			out = append(out, s.text(e.X)+s.text(e.Y))
		case *ast.CompositeLit:
			out = append(out, s.eval(e.Elts...)...)
		case *ast.KeyValueExpr:
			out = append(out, s.eval(e.Key)...)
		case *ast.CallExpr:
			if f, ok := e.Fun.(*ast.Ident); ok && f.Name == "append" {
				out = append(out, s.eval(e.Args...)...)
			}
		}
	}
	return out
}
