package config

import (
	"fmt"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
)

const (
	chartSchema = "../../../../deploy/helm/flotilla/values.schema.json"
	chartMarker = `"$comment": "make reference generates the rest of this file from the configuration keys.",`
)

// checkChartSchema keeps the end of the Helm chart's schema current, so that Helm rejects a misspelt key before
// it reaches a pod.
func checkChartSchema(t *testing.T) {
	t.Helper()
	file, err := os.ReadFile(chartSchema)
	have := strings.ReplaceAll(string(file), "\r\n", "\n")
	head, _, found := strings.Cut(have, chartMarker)
	if !found {
		t.Fatalf("%s has no generated part: %v", chartSchema, err)
	}
	c := Default()
	want := head + chartMarker + "\n      " + sectionSchema(leaves(&c), "", "      ") + "\n    }\n  }\n}\n"
	if os.Getenv("FLOTILLA_REFERENCE") == "write" {
		if err := os.WriteFile(chartSchema, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if have != want {
		t.Errorf("%s is out of date: run make reference", chartSchema)
	}
}

// sectionSchema returns the schema keywords that admit only the keys below prefix.
func sectionSchema(all []leaf, prefix, indent string) string {
	var names, lines []string
	inner := indent + "  "
	add := func(name, keywords string) {
		if !slices.Contains(names, name) {
			names, lines = append(names, name), append(lines, fmt.Sprintf("%s%q: {%s}", inner, name, keywords))
		}
	}
	for _, l := range all {
		rest, below := strings.CutPrefix(l.path, prefix)
		if !below {
			continue
		}
		section, _, nested := strings.Cut(rest, ".")
		if nested {
			add(section, `"type": ["object", "null"], `+sectionSchema(all, prefix+section+".", inner))
		}
		// Within a section, the node also reads a dotted key such as s3.endpoint.
		if !nested || prefix != "" {
			add(rest, leafSchema(all, l, inner))
		}
	}
	return `"additionalProperties": false, "properties": {` + "\n" + strings.Join(lines, ",\n") + "\n" + indent + "}"
}

// leafSchema leaves most values to the node, which accepts several YAML types for each.
func leafSchema(all []leaf, l leaf, indent string) string {
	switch words := strings.Fields(l.tag.Get("oneof")); {
	case isStructs(l):
		item := leavesOf("item.", reflect.New(l.value.Type().Elem()).Elem())
		return `"type": "array", "items": {"type": "object", ` + sectionSchema(item, "item.", indent) + "}"
	case isMixed(l.value):
		return sectionSchema(all, l.path+".", indent)
	case len(words) > 0 && l.value.Kind() == reflect.String:
		if l.tag.Get("unset") == "true" {
			words = append(words, "")
		}
		// Unlike an enum, a pattern admits an unquoted number such as 1.3. Helm reads an unquoted off as false.
		return fmt.Sprintf(`"type": ["string", "number"], "pattern": "^(%s)$"`, strings.Join(words, "|"))
	}
	return `"$ref": "#/definitions/notNull"`
}
