package ui

import (
	"fmt"
	"io/fs"
	"regexp"
	"strings"
	"sync"
)

// bundleName is the file that holds all modules. A browser spends milliseconds on each request, and the node
// that serves the modules may be gone when a page needs one.
const bundleName = "all.js"

var bundled = sync.OnceValues(func() ([]byte, error) { return bundle(files, "script.js") })

// The modules keep to these forms. What they export is never assigned again.
var (
	importForm = regexp.MustCompile(`(?m)^import (\{[^}]*\}) from "\./([a-z]+\.js)";`)
	exportForm = regexp.MustCompile(`(?m)^export ((?:const|class|function|async function) (\w+))`)
	otherForm  = regexp.MustCompile(`(?m)^(import|export) .*`)
)

// bundle joins a module of the folder page with all that it imports. Each stands in a block of its own,
// behind its imports.
func bundle(from fs.FS, entry string) ([]byte, error) {
	out, done := []byte("const modules = {};\n"), map[string]bool{}
	var add func(name string) error
	add = func(name string) error {
		if finished, begun := done[name]; finished {
			return nil
		} else if begun {
			return fmt.Errorf("import cycle through %s", name)
		}
		done[name] = false
		source, err := fs.ReadFile(from, "page/"+name)
		if err != nil {
			return err
		}
		for _, m := range importForm.FindAllSubmatch(source, -1) {
			if err := add(string(m[2])); err != nil {
				return err
			}
		}
		var exports []string
		for _, m := range exportForm.FindAllSubmatch(source, -1) {
			exports = append(exports, string(m[2]))
		}
		source = importForm.ReplaceAll(source, []byte(`const $1 = modules["$2"];`))
		source = exportForm.ReplaceAll(source, []byte("$1"))
		if line := otherForm.Find(source); line != nil {
			return fmt.Errorf("%s has an import or export that cannot be bundled: %s", name, line)
		}
		out = fmt.Appendf(out, "{\n%s\nmodules[%q] = { %s };\n}\n", source, name, strings.Join(exports, ", "))
		done[name] = true
		return nil
	}
	err := add(entry)
	return out, err
}
