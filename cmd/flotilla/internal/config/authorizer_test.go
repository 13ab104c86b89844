package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestAuthorizerKeys(t *testing.T) {
	const url = "FLOTILLA_AUTH_AUTHORIZER_URL=http://127.0.0.1/${username}"
	for setting, want := range map[string]string{
		"CACHE=0": "at least 1s", "TIMEOUT=5s": "at most 4s", "CACHE_SIZE=1KiB": "at least 1MiB",
		"BODY=topic": "must map each name", `BODY={t: "${topic}"}`: "has no ${action}", "CA=ca.pem": "ca has no effect",
	} {
		r, err := Load(Input{Env: []string{url, "FLOTILLA_AUTH_AUTHORIZER_" + setting}})
		if got := fmt.Sprint(err, r.Warnings); !strings.Contains(got, want) {
			t.Errorf("%s: %s", setting, got)
		}
	}
	if _, err := Load(Input{Env: []string{"FLOTILLA_AUTH_AUTHORIZER_STALE=1h"}}); err == nil {
		t.Error("a key without a URL is accepted")
	}
	if text := fmt.Sprint(Fields{"X-Key": "hunter2"}); strings.Contains(text, "hunter2") {
		t.Error("a warning would show", text)
	}
}

// Otherwise the nodes of a rolling upgrade would report that their auth sections differ.
func TestAnUnusedAuthorizerKeepsTheHash(t *testing.T) {
	a, older := Default().Auth, new(Auth).Hash()
	if a.Hash() != older {
		t.Error("the defaults change the hash")
	}
	if a.Authorizer.URL = "http://127.0.0.1"; a.Hash() == older {
		t.Error("the hash ignores the authorizer")
	}
}
