package config

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/decode"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/lib/reference"
)

const referenceIntro = `# Connector reference

This page lists every configuration key of [flotilla-connect](../connect.md). A dotted key is nested in the YAML
file. Keys of the type "value" and "map of values" accept constants and [expressions](../connect.md#rules). The
[metrics reference](metrics.md#connectors) lists the metrics.
`

// keySection is one table of the reference. defaults points to a struct with the default values.
type keySection struct {
	title    string
	defaults any
}

// keySections takes the defaults from the code that applies them.
func keySections(t *testing.T) []keySection {
	t.Helper()
	loader := loaderOf(t, "")
	instance, err := loader.LoadMain()
	if err != nil {
		t.Fatal(err)
	}
	connector := defaultConnector()
	connector.MaxDecompressed = decode.DefaultMaxDecompressed
	web, kafka, file := &HTTP{CloudEvents: &CloudEvents{}}, &ToKafka{}, &File{}
	k := &checker{loader: loader}
	web.check(k)
	kafka.check(k)
	file.check(k)
	clickHouse := &ClickHouse{}
	clickHouse.check(k)
	instance.Instance, instance.Cluster.Name, file.Dir = "", "", "" // these depend on the machine
	return []keySection{
		{"Instance", instance}, {"Connector", connector},
		{"MQTT source", &FromMQTT{}}, {"Kafka source", &FromKafka{}}, {"AMQP source", &FromAMQP{}},
		{"PostgreSQL target", &Postgres{}}, {"MySQL target", &MySQL{}}, {"HTTP target", web},
		{"ClickHouse target", clickHouse}, {"MongoDB target", &MongoDB{}}, {"AMQP target", &ToAMQP{}},
		{"Kafka target", kafka}, {"InfluxDB target", &Influx{}}, {"File target", file},
		{"MQTT target", &ToMQTT{}}, {"Cluster target", &ToCluster{}},
		{"TLS", &TLS{}}, {"OAuth2", &OAuth2{}},
	}
}

// fieldComments returns the comments of this package's struct fields, by "Type.Field".
func fieldComments(t *testing.T) map[string]string {
	t.Helper()
	paths, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	comments := map[string]string{}
	for _, path := range paths {
		file, err := parser.ParseFile(token.NewFileSet(), path, nil, parser.ParseComments)
		if err != nil {
			t.Fatal(err)
		}
		var owner string
		for node := range ast.Preorder(file) {
			switch n := node.(type) {
			case *ast.TypeSpec:
				owner = n.Name.Name
			case *ast.Field:
				if n.Tag != nil && len(n.Names) == 1 {
					comments[owner+"."+n.Names[0].Name] = strings.TrimSpace(n.Doc.Text())
				}
			}
		}
	}
	return comments
}

func keyType(v reflect.Value) string {
	switch v.Interface().(type) {
	case Duration:
		return "duration"
	case Size:
		return "size"
	case rule.Condition:
		return "expression"
	case rule.Value:
		return "value"
	case Values:
		return "map of values"
	case From:
		return "list or section"
	}
	return map[reflect.Kind]string{
		reflect.String: "string", reflect.Bool: "boolean", reflect.Int: "integer",
		reflect.Slice: "list", reflect.Map: "map", reflect.Struct: "section",
	}[v.Kind()]
}

func keyDefault(v reflect.Value) string {
	if v.Kind() == reflect.Struct || v.IsZero() {
		return ""
	}
	switch value := v.Interface().(type) {
	case Duration:
		if value == Forever {
			return "forever"
		}
		if time.Duration(value)%day == 0 {
			return fmt.Sprintf("%dd", time.Duration(value)/day)
		}
		return strings.Replace(time.Duration(value).String(), "h0m0s", "h", 1)
	case Size:
		if value%(1<<20) == 0 {
			return fmt.Sprintf("%dMiB", value>>20)
		}
	}
	return fmt.Sprint(v.Interface())
}

type keyPage struct {
	strings.Builder
	sections []keySection
	comments map[string]string
}

// writeRows lists the keys of a struct. It links to a nested struct that has a section, and expands the others.
func (p *keyPage) writeRows(t *testing.T, owner reflect.Value, prefix string) {
	t.Helper()
	for f := range owner.Type().Fields() {
		key, v := f.Tag.Get("yaml"), reflect.Indirect(owner.FieldByIndex(f.Index))
		if key == "" || key == "-" {
			continue
		}
		if !v.IsValid() {
			v = reflect.Zero(f.Type.Elem())
		}
		if key == ",inline" {
			p.writeRows(t, v, prefix)
			continue
		}
		name, kind := owner.Type().Name()+"."+f.Name, keyType(v)
		if p.comments[name] == "" {
			t.Errorf("%s needs a comment that describes the key %s", name, key)
		}
		i := slices.IndexFunc(p.sections, func(s keySection) bool { return reflect.TypeOf(s.defaults) == f.Type })
		if i >= 0 {
			title := p.sections[i].title
			kind = fmt.Sprintf("[%s](#%s)", title, strings.ReplaceAll(strings.ToLower(title), " ", "-"))
		}
		p.WriteString(reference.Row(reference.Code(prefix+key), kind, reference.Code(keyDefault(v)), p.comments[name]))
		if i < 0 && v.Kind() == reflect.Struct {
			p.writeRows(t, v, prefix+key+".")
		}
	}
}

func TestReferenceIsCurrent(t *testing.T) {
	p := &keyPage{sections: keySections(t), comments: fieldComments(t)}
	for _, s := range p.sections {
		p.WriteString("\n## " + s.title + "\n\n" + reference.Header("Key", "Type", "Default", "Description"))
		p.writeRows(t, reflect.ValueOf(s.defaults).Elem(), "")
	}
	reference.Check(t, "connectors.md", referenceIntro+p.String())
}
