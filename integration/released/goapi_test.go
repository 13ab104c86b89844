package released

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// importablePackages returns the packages of the module in dir that another module can import.
func importablePackages(t *testing.T, dir string) []string {
	t.Helper()
	var packages []string
	for path := range strings.FieldsSeq(goList(t, dir, "-f", `{{if and .GoFiles (ne .Name "main")}}{{.ImportPath}}{{end}}`, "./...")) {
		if path = strings.TrimPrefix(path, modulePrefix); !slices.Contains(strings.Split(path, "/"), "internal") {
			packages = append(packages, path)
		}
	}
	return packages
}

// describeModule returns the exported API of all importable packages of the module in dir.
func describeModule(t *testing.T, dir string) (api goAPI, lines []string) {
	t.Helper()
	packages := importablePackages(t, dir)
	api = loadGoAPI(t, dir, packages)
	for _, p := range packages {
		lines = append(lines, api.lines(t, p)...)
	}
	return api, lines
}

// TestGoAPIIsKept compares the exported names, fields, methods and signatures of all importable packages with
// those of every release. It needs neither git nor a running node.
func TestGoAPIIsKept(t *testing.T) {
	api, current := describeModule(t, "../..")
	manual := strings.Join(readLines(t, "../../docs/go.md"), "\n")
	for _, release := range releases() {
		t.Run(release, func(t *testing.T) {
			dir := filepath.Join("testdata", release, "go")
			released := readLines(t, filepath.Join(dir, "api.txt"))
			for i, line := range released {
				// No other module can import an internal package, so its path may change.
				released[i] = strings.ReplaceAll(line, "internal/recording.", "internal/journal/recording.")
			}
			broken := api.breaks(released, current)
			for _, line := range readLines(t, filepath.Join(dir, "exceptions.txt")) {
				names, reason, _ := strings.Cut(line, ": ")
				if reason == "" {
					t.Errorf("exceptions.txt gives no reason for %s", names)
				}
				for name := range strings.FieldsSeq(names) {
					if _, ok := broken[name]; !ok {
						t.Errorf("%s is unchanged: remove it from exceptions.txt", name)
					}
					last := name[strings.LastIndex(name, ".")+1:]
					if !regexp.MustCompile("[`.]" + last + "[`(]").MatchString(manual) {
						t.Errorf("docs/go.md does not name the exception %s", name)
					}
					// An interface that has changed as a whole covers its methods.
					maps.DeleteFunc(broken, func(k, _ string) bool { return k == name || strings.HasPrefix(k, name+".") })
				}
			}
			for _, name := range slices.Sorted(maps.Keys(broken)) {
				t.Errorf("%s %s", name, broken[name])
			}
		})
	}
}

// TestWriteGoAPI lists the API of the source tree that FLOTILLA_SOURCE names: see doc.go.
func TestWriteGoAPI(t *testing.T) {
	source, dir := os.Getenv("FLOTILLA_SOURCE"), os.Getenv("FLOTILLA_RELEASED")
	if source == "" || dir == "" {
		t.Skip("writes the API of a release: see doc.go")
	}
	_, lines := describeModule(t, source)
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(dir, "api.txt"), []byte(strings.Join(lines, "\n")+"\n"), 0o644); err != nil {
		t.Fatal(err)
	}
}

// readLines returns the lines of a file that are neither empty nor comments.
func readLines(t *testing.T, file string) []string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
		return line == "" || strings.HasPrefix(line, "#")
	})
}

// sourcePackage is an importer that knows one package.
type sourcePackage struct{ pkg *types.Package }

func (s sourcePackage) Import(string) (*types.Package, error) { return s.pkg, nil }

func apiOfSource(t *testing.T, source string) goAPI {
	t.Helper()
	fset := token.NewFileSet()
	file, err := parser.ParseFile(fset, "p.go", "package p\n"+source, 0)
	if err != nil {
		t.Fatal(err)
	}
	pkg, err := (&types.Config{IgnoreFuncBodies: true}).Check(modulePrefix+"p", fset, []*ast.File{file}, nil)
	if err != nil {
		t.Fatal(err)
	}
	return goAPI{sourcePackage{pkg}}
}

// TestGoAPIComparison checks which changes the comparison reports and which it accepts.
func TestGoAPIComparison(t *testing.T) {
	for _, c := range []struct{ change, before, after, broken string }{
		{"removed name", "const A, B = 1, 2", "const A = 1", "p.B"},
		{"changed text", `const A = "a"`, `const A = "b"`, "p.A"},
		{"removed field", "type T struct{ A, B int }", "type T struct{ A int }", "p.T.B"},
		{"changed field", "type T struct{ A int }", "type T struct{ A uint }", "p.T.A"},
		{"field moved into an embedded struct", "type T struct{ A int }", "type T struct{ e }; type e struct{ A int }", "p.T.A"},
		{"removed method", "type T int; func (T) M() {}", "type T int", "p.T.M"},
		{"pointer receiver", "type T int; func (T) M() {}", "type T int; func (*T) M() {}", "p.T.M"},
		{"ambiguous method", "type T struct{ a }; type a int; func (a) M() {}",
			"type T struct{ a; b }; type a int; type b int; func (a) M() {}; func (b) M() {}", "p.T.M"},
		{"new parameter", "func F(int) {}", "func F(int, ...int) {}", "p.F"},
		{"larger interface", "type I interface{ A() }", "type I interface{ A(); B() }", "p.I"},
		{"additions", "type T struct{ A int }", "type T struct{ A, B int }; func (T) M() {}; var V int", ""},
		{"value receiver", "type T int; func (*T) M() {}", "type T int; func (T) M() {}", ""},
		{"renamed parameter", "func F(a func(b byte)) {}", "func F(c func(d uint8)) {}", ""},
		{"alias", "type T struct{ A int }; func F([]T) {}", "type T = U; type U struct{ A int }; func F([]U) {}", ""},
		{"generic alias", "type L[E any] []E; func F(L[int]) {}", "type L[E any] = M[E]; type M[E any] []E; func F(M[int]) {}", ""},
	} {
		after := apiOfSource(t, c.after)
		broken := after.breaks(apiOfSource(t, c.before).lines(t, "p"), after.lines(t, "p"))
		if got := strings.Join(slices.Sorted(maps.Keys(broken)), " "); got != c.broken {
			t.Errorf("%s: the comparison reports %v, want %q", c.change, broken, c.broken)
		}
	}
}
