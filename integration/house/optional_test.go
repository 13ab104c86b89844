package house

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"path"
	"slices"
	"strings"
	"testing"
)

// mayAssert lists the packages that must not ask what their backend or node implements. Each has the last names of the
// expressions that it may still assert to an interface type.
func mayAssert() map[string][]string {
	return map[string][]string{
		"api": {
			"w", "c", "ctx.Value(http.LocalAddrContextKey)", // values of net/http
			"any(out)", "v", // the types of responses
		},
		"session": {
			"nc", "socket", "peer", "(*a.now.Load())", // sockets and addresses differ by transport
			"authorizer()", "Authenticator", "rights", // a program may supply its own
			"content", // a payload may be in memory or in a file
		},
	}
}

// TestNoOptionalInterfaces keeps out the fallbacks that only a test's backend would run.
func TestNoOptionalInterfaces(t *testing.T) {
	sources := readSources(t)
	for dir, allowed := range mayAssert() {
		for _, found := range interfaceAssertions(t, sources, dir, allowed) {
			t.Errorf("%s is asserted to an interface type: add the method to the required interface", found)
		}
	}
}

func TestOptionalInterfacesAreFound(t *testing.T) {
	sources := map[string][]byte{
		"p/a.go": []byte("package p\ntype Prober interface{ Probe() }\ntype plain struct{}"),
		"p/b.go": []byte(`package p
func f() {
	_ = s.named.(Prober)
	_ = literal.(interface{ Probe() })
	_ = imported.(io.Closer)
	switch v := switched.(type) { case *plain, Prober: }
	switch concrete.(type) { case *plain, nil: }
	_, _, _ = s.nc.(Prober), value.(plain), pointer.(*tls.Conn)
}`),
		"p/b_test.go": []byte("package p\nvar _ = test.(Prober)"),
	}
	want := []string{"p/b.go:3: s.named", "p/b.go:4: literal", "p/b.go:5: imported", "p/b.go:6: switched"}
	if got := interfaceAssertions(t, sources, "p", []string{"nc"}); !slices.Equal(got, want) {
		t.Errorf("found %q, want %q", got, want)
	}
}

// interfaceAssertions returns the expressions that the production code of a package asserts to an interface type,
// except the allowed ones. It reads only the syntax, so every type of another package counts unless it is a pointer.
func interfaceAssertions(t *testing.T, sources map[string][]byte, dir string, allowed []string) (found []string) {
	t.Helper()
	fset, interfaces := token.NewFileSet(), map[string]bool{}
	var assertions []*ast.TypeAssertExpr
	for name, src := range sources {
		if path.Dir(name) != dir || strings.HasSuffix(name, "_test.go") {
			continue
		}
		file, err := parser.ParseFile(fset, name, src, parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		for node := range ast.Preorder(file) {
			if spec, ok := node.(*ast.TypeSpec); ok && isInterface(spec.Type, nil) {
				interfaces[spec.Name.Name] = true
			}
			assertions = append(assertions, assertionsOf(node)...)
		}
	}
	if fset.Base() == token.NewFileSet().Base() {
		t.Fatalf("there is no package %s", dir)
	}
	for _, a := range assertions {
		operand := types.ExprString(a.X)
		exempt := slices.ContainsFunc(allowed, func(last string) bool { return strings.HasSuffix("."+operand, "."+last) })
		if at := fset.Position(a.X.Pos()); !exempt && isInterface(a.Type, interfaces) {
			found = append(found, fmt.Sprintf("%s:%d: %s", at.Filename, at.Line, operand))
		}
	}
	slices.Sort(found)
	return found
}

// assertionsOf returns a type assertion, or one for each case of a type switch.
func assertionsOf(node ast.Node) (out []*ast.TypeAssertExpr) {
	switch node := node.(type) {
	case *ast.TypeAssertExpr:
		return append(out, node)
	case *ast.TypeSwitchStmt:
		var operand ast.Expr
		for part := range ast.Preorder(node.Assign) {
			if a, ok := part.(*ast.TypeAssertExpr); ok && a.Type == nil {
				operand = a.X
			}
		}
		for _, clause := range node.Body.List {
			for _, typ := range clause.(*ast.CaseClause).List {
				out = append(out, &ast.TypeAssertExpr{X: operand, Type: typ})
			}
		}
	}
	return out
}

func isInterface(typ ast.Expr, declared map[string]bool) bool {
	switch typ := typ.(type) {
	case *ast.InterfaceType, *ast.SelectorExpr:
		return true
	case *ast.Ident:
		return declared[typ.Name]
	}
	return false
}
