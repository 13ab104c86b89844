package api

import (
	"context"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"path"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// documentedRoute is the part of an OpenAPI operation that a client method must agree with.
type documentedRoute struct {
	Parameters []struct{ Name, In string }
	Responses  map[string]struct {
		Content map[string]struct {
			Schema struct {
				Ref string `json:"$ref"`
			}
		}
	}
}

// check compares the request and the result type of a client method with the route.
func (d *documentedRoute) check(t *testing.T, r *http.Request, m reflect.Method) {
	for name := range r.URL.Query() {
		if !slices.Contains(d.Parameters, struct{ Name, In string }{name, "query"}) {
			t.Errorf("Client.%s sends the parameter %s, which %s does not have", m.Name, name, r.Pattern)
		}
	}
	if m.Name == "DeleteAPIKey" {
		return // its released signature has no result; RevokeAPIKey returns it
	}
	result := m.Type.Out(0)
	if result.Kind() == reflect.Slice {
		result = result.Elem()
	} else if items, ok := fieldOfStruct(result, "Items"); ok && strings.HasPrefix(result.Name(), "List[") {
		result = items.Type.Elem()
	}
	for _, status := range []string{"200", "202"} {
		schema := d.Responses[status].Content["application/json"].Schema.Ref
		if name := path.Base(schema); schema != "" && name != "Done" && name != result.Name() && name != "List"+result.Name() {
			t.Errorf("Client.%s returns %v, but %s responds with %s", m.Name, m.Type.Out(0), r.Pattern, name)
		}
	}
}

func fieldOfStruct(t reflect.Type, name string) (reflect.StructField, bool) {
	if t.Kind() != reflect.Struct {
		return reflect.StructField{}, false
	}
	return t.FieldByName(name)
}

// TestEveryRouteHasAClientMethod calls every method of client.Client, and reports the routes that none has
// requested. The server refuses each request, so that streams end.
func TestEveryRouteHasAClientMethod(t *testing.T) {
	var doc struct {
		Paths map[string]map[string]*documentedRoute
	}
	if _, raw := call(t, "GET", serve(t, apitest.New())+"/openapi.json", ""); json.Unmarshal(raw, &doc) != nil || len(doc.Paths) == 0 {
		t.Fatalf("the OpenAPI document: %.200s", raw)
	}
	var mu sync.Mutex
	var calling reflect.Method     // guarded by mu
	uncovered := map[string]bool{} // guarded by mu
	mux := http.NewServeMux()
	for at, methods := range doc.Paths {
		for method, route := range methods {
			pattern := strings.ToUpper(method) + " " + at
			uncovered[pattern] = true
			mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
				mu.Lock()
				defer mu.Unlock()
				delete(uncovered, pattern)
				route.check(t, r, calling)
				w.Header().Set("Content-Type", problemType)
				w.WriteHeader(http.StatusForbidden)
				_ = json.NewEncoder(w).Encode(view.Problem{Status: http.StatusForbidden})
			})
		}
	}
	server := httptest.NewServer(mux)
	defer server.Close()
	c, err := client.New(client.Options{Endpoints: []string{server.URL}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.CloseIdle()
	for m := range reflect.TypeOf(c).Methods() {
		if m.Name == "Raw" || m.Name == "All" || m.Type.NumIn() < 2 || m.Type.In(1) != reflect.TypeFor[context.Context]() {
			continue // not typed, or not a request
		}
		mu.Lock()
		calling = m
		mu.Unlock()
		// An empty argument can select another route, as in Remove.
		for empty := 1; empty < m.Type.NumIn(); empty++ {
			args := []reflect.Value{reflect.ValueOf(c), reflect.ValueOf(t.Context())}
			for i := 2; i < m.Type.NumIn(); i++ {
				if args = append(args, sampleOf(m.Type.In(i))); i == empty && (args[i].Kind() == reflect.String || m.Type.In(i) == reflect.TypeFor[view.TopicWatch]()) {
					args[i].SetZero()
				}
			}
			m.Func.Call(args)
		}
	}
	mu.Lock()
	defer mu.Unlock()
	for pattern := range uncovered {
		t.Errorf("%s has no typed method in api/client", pattern)
	}
}

// sampleOf returns a value of a type in which everything is set, so that a method sends all its parameters.
func sampleOf(t reflect.Type) reflect.Value {
	v := reflect.New(t).Elem()
	switch {
	case t == reflect.TypeFor[view.HistoryFilter](): // its routes share only these fields
		v.Set(reflect.ValueOf(view.HistoryFilter{Client: "1", Since: exampleTime(), Until: exampleTime(), Limit: 1, Cursor: "1"}))
	case t == reflect.TypeFor[json.RawMessage]():
		v.SetBytes([]byte("1"))
	case t == reflect.TypeFor[io.Writer]():
		v.Set(reflect.ValueOf(io.Discard))
	case t == reflect.TypeFor[io.ReadCloser]():
		v.Set(reflect.ValueOf(io.NopCloser(strings.NewReader("1"))))
	case t.Kind() == reflect.String:
		v.SetString("1")
	case t.Kind() == reflect.Bool:
		v.SetBool(true)
	case v.CanInt():
		v.SetInt(1)
	case v.CanUint():
		v.SetUint(1)
	case t.Kind() == reflect.Slice:
		v.Set(reflect.Append(v, sampleOf(t.Elem())))
	case t.Kind() == reflect.Struct:
		for i := range t.NumField() {
			if t.Field(i).IsExported() {
				v.Field(i).Set(sampleOf(t.Field(i).Type))
			}
		}
	case t.Kind() == reflect.Func:
		v.Set(reflect.MakeFunc(t, func([]reflect.Value) (out []reflect.Value) {
			for i := range t.NumOut() {
				out = append(out, sampleOf(t.Out(i)))
			}
			return out
		}))
	}
	return v
}
