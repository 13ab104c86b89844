package main

import (
	"bytes"
	"strings"
	"testing"

	"go.yaml.in/yaml/v3"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestStructuredOutputEscapesControlCharacters(t *testing.T) {
	const id = "\x1b[2J \u009b2J \x7f \u0085 \uffff ü"
	for name, output := range map[string]func(*admin) error{
		"trace": func(ad *admin) error { return ad.printTraceRecord(&view.TraceRecord{Client: id}) },
		"event": func(ad *admin) error { return ad.printEvent(&client.Event{Client: id}) },
		"other": func(ad *admin) error {
			return ad.printRaw([]byte(`{"client":"` + strings.ReplaceAll(id, "\x1b", `\u001b`) + `"}`))
		},
	} {
		for _, format := range []string{"json", "yaml"} {
			var out bytes.Buffer
			if err := output(&admin{app: &app{out: &out}, format: format}); err != nil {
				t.Errorf("%s as %s: %v", name, format, err)
				continue
			}
			var got struct{ Client string }
			err := yaml.Unmarshal(out.Bytes(), &got) // JSON is YAML too
			if err != nil || got.Client != id || strings.ContainsAny(out.String(), "\x1b\u009b\x7f\u0085") {
				t.Errorf("%s as %s: %q, %v", name, format, out.String(), err)
			}
		}
	}
}

func TestShowEscapesControlCharacters(t *testing.T) {
	var out strings.Builder
	err := printOne(&admin{app: &app{out: &out}, format: "table"}, []byte("{\"client\":\"a\u009fb\"}"), "")
	if err != nil || !strings.Contains(out.String(), `a\u009fb`) {
		t.Errorf("printed %q: %v", out.String(), err)
	}
}
