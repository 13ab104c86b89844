package session

import (
	"reflect"
	"testing"
)

func TestConnFitsItsSizeClass(t *testing.T) {
	if size := reflect.TypeFor[Conn]().Size(); size > 2040 {
		t.Errorf("Conn has %d bytes, want at most 2,040", size)
	}
}
