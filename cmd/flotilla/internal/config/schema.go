package config

import (
	"encoding"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/lib/typed"
)

// Key is one leaf of Config.
type Key struct {
	Path string // dotted, as in --set
	Flag string // name of its flag, or empty
	Arg  string // placeholder of the flag's value; empty for a boolean
	Help string
	// Default is the default value as the file would have it, or empty if the key is unset by default.
	Default string
	Env     string // see EnvName
	// Bool and List are how flags take their values.
	Bool, List bool
}

// EnvPrefix begins the name of every variable.
const EnvPrefix = "FLOTILLA_"

// EnvName is the variable of a key, or "" for version: images and scripts use FLOTILLA_VERSION for the release.
func EnvName(path string) string {
	if path == "version" {
		return ""
	}
	return EnvPrefix + strings.ToUpper(strings.ReplaceAll(path, ".", "_"))
}

// Keys lists all keys in the order of the file.
func Keys() []Key {
	var keys []Key
	c := Default()
	for _, l := range leaves(&c) {
		kind := l.value.Kind()
		keys = append(keys, Key{
			Path: l.path, Flag: l.tag.Get("flag"), Arg: l.tag.Get("arg"), Help: l.tag.Get("help"),
			Env: EnvName(l.path), Default: l.defaultText(), Bool: kind == reflect.Bool, List: kind == reflect.Slice,
		})
	}
	return keys
}

// leaf is a field of a Config that holds a value.
type leaf struct {
	path  string
	value reflect.Value
	tag   reflect.StructTag
}

// leaves walks c in the order of declaration.
func leaves(c *Config) []leaf { return leavesOf("", reflect.ValueOf(c).Elem()) }

// leavesOf walks a struct of keys.
func leavesOf(prefix string, v reflect.Value) []leaf {
	var out []leaf
	for i := range v.NumField() {
		f := v.Type().Field(i)
		if f.Tag.Get("key") == "-" {
			if f.Anonymous {
				out = append(out, leavesOf(prefix, v.Field(i))...)
			}
			continue
		}
		path := prefix + f.Tag.Get("key")
		section := isSection(v.Field(i))
		if !section {
			out = append(out, leaf{path: path, value: v.Field(i), tag: f.Tag})
		}
		if section || isMixed(v.Field(i)) {
			out = append(out, leavesOf(path+".", v.Field(i))...)
		}
	}
	return out
}

// isSection tells a struct of keys from a leaf that parses itself.
func isSection(v reflect.Value) bool {
	if v.Kind() != reflect.Struct {
		return false
	}
	_, leaf := v.Addr().Interface().(encoding.TextUnmarshaler)
	return !leaf
}

// mixed is a leaf that may be written as a section, too.
type mixed interface {
	encoding.TextUnmarshaler
	enable() // it was written as a section
}

func isMixed(v reflect.Value) bool {
	_, ok := v.Addr().Interface().(mixed)
	return ok
}

// setText gives a leaf the value that stands in text: from a variable, a flag,
// --set, or a scalar of the file.
func (l leaf) setText(text string) error {
	err := l.parse(text)
	// In the item of a list, zero means that the key is unset.
	if err == nil && l.tag.Get("nonzero") == "true" && l.value.IsZero() {
		return fmt.Errorf("%q must be above 0: omit the key for its default", text)
	}
	return err
}

func (l leaf) parse(text string) error {
	if f, ok := l.value.Addr().Interface().(*Fields); ok {
		return f.parse(text)
	}
	if !isStructs(l) {
		if err := plainText(l, text); err != nil {
			return err
		}
	}
	if u, ok := l.value.Addr().Interface().(encoding.TextUnmarshaler); ok {
		return u.UnmarshalText([]byte(text))
	}
	switch l.value.Kind() {
	case reflect.String:
		unset := text == "" && l.tag.Get("unset") == "true"
		if oneof := l.tag.Get("oneof"); oneof != "" && !unset && !contains(strings.Fields(oneof), text) {
			return fmt.Errorf("%q is not one of %s", text, strings.ReplaceAll(oneof, " ", ", "))
		}
		l.value.SetString(text)
	case reflect.Bool:
		b, err := typed.Bool(text)
		if err != nil {
			return err
		}
		l.value.SetBool(b)
	case reflect.Int:
		n, err := strconv.ParseInt(text, 10, 32)
		if err != nil || n < 0 {
			return fmt.Errorf("%q is not a non-negative integer", text)
		}
		l.value.SetInt(n)
	case reflect.Slice:
		if isStructs(l) {
			return l.setStructs(text)
		}
		return l.setList(typed.Split(text))
	default:
		return fmt.Errorf("a value of kind %s cannot be set", l.value.Kind())
	}
	return nil
}

func (l leaf) setList(items []string) error {
	for _, item := range items {
		if item == "" {
			return fmt.Errorf("the list contains an empty item")
		}
		if err := plainText(l, item); err != nil {
			return err
		}
	}
	if len(items) == 0 {
		items = nil // an empty list is none
	}
	l.value.Set(reflect.ValueOf(items))
	return nil
}

func contains(list []string, s string) bool {
	for _, x := range list {
		if x == s {
			return true
		}
	}
	return false
}

// defaultText is text for a leaf of the default configuration, and "" if the leaf is unset.
func (l leaf) defaultText() string {
	switch l.value.Kind() {
	case reflect.String, reflect.Slice, reflect.Map:
		if l.value.Len() == 0 {
			return ""
		}
	default:
	}
	return l.text()
}

// text is the value as the file would have it.
func (l leaf) text() string {
	if s, ok := l.value.Interface().(fmt.Stringer); ok {
		return s.String()
	}
	if list, ok := l.value.Interface().([]string); ok {
		return "[" + strings.Join(list, ", ") + "]"
	}
	if isStructs(l) {
		return fmt.Sprintf("[%d items]", l.value.Len())
	}
	return fmt.Sprint(l.value.Interface())
}
