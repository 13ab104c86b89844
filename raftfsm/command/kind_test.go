package command

import (
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strconv"
	"testing"
)

func TestEveryKindHasARow(t *testing.T) {
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	declaration := regexp.MustCompile(`\b(Kind\w+) +(?:Kind = |= Kind\()(\w+)`)
	declared := map[int]bool{}
	for _, file := range files {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range declaration.FindAllStringSubmatch(string(source), -1) {
			n, err := strconv.Atoi(m[2])
			if err != nil || declared[n] || Kind(n).row().name == "" {
				t.Errorf("%s: %s needs a number of its own and a row in kinds", file, m[1])
			}
			declared[n] = true
		}
	}
	for n, row := range kinds {
		if row.name != "" && !declared[n] {
			t.Errorf("row %s has no constant", row.name)
		}
	}
}

// sessionOf returns the session that a field of a decoded command names.
func sessionOf(cmd any) (SessionKey, bool) {
	v := reflect.ValueOf(cmd)
	for i := range v.NumField() {
		if !v.Field(i).CanInterface() {
			continue
		}
		switch field := v.Field(i).Interface().(type) {
		case SessionKey:
			return field, true
		case SessionRef:
			return field.SessionKey, true
		}
	}
	return SessionKey{}, false
}

func TestKindsThatNameASessionAreGuarded(t *testing.T) {
	var r KeyReader
	for _, s := range samples() {
		want, ok := sessionOf(s.want)
		if !ok {
			continue
		}
		switch cmd := s.want.(type) { // these go to the shard of the shared subscription
		case ShareMember:
			want.ClientID = cmd.Filter
		case ShareSettle:
			want.ClientID = cmd.Filter
		}
		it := Commands(s.bytes)
		var c Command
		if _, err := it.Next(&c); err != nil {
			t.Fatal(err)
		}
		if key, ok := r.Key(&c); !ok || key.Tenant != want.Tenant || key.Name != want.ClientID {
			t.Errorf("%s has the key %+v (%v), want %+v", s.name, key, ok, want)
		}
		if !s.kind.RefusedDuringRestore(false) && s.kind != KindRegister && s.kind != KindSetWill {
			t.Errorf("%s bypasses the restore lock", s.name)
		}
	}
}
