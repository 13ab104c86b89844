package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/protocol/snclient"
)

// nodeAnswering returns the endpoint of an admin API that has one response for every request.
func nodeAnswering(t *testing.T, status int, body string) string {
	srv := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		if status >= http.StatusBadRequest {
			w.Header().Set("Content-Type", "application/problem+json")
		}
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(srv.Close)
	return srv.URL
}

func TestARequestThatTheNodeDoesNotKnowPointsToItsVersion(t *testing.T) {
	for _, tc := range []struct {
		command, problem string
		status, exit     int
		older            bool
	}{
		{"sn topic ls", `"code":"not-found","detail":"unknown path"`, 404, exitNotFound, true},
		{"user set ann --remove-psk", `"code":"invalid","detail":"validation failed",` +
			`"errors":[{"location":"body.remove_psk","message":"unexpected property"}]`, 422, exitUsage, true},
		{"user set ann --remove-psk", `"code":"not-found","detail":"there is no user \"ann\""`, 404, exitNotFound, false},
	} {
		endpoint := nodeAnswering(t, tc.status, fmt.Sprintf(`{"status":%d,"node":"n2",%s}`, tc.status, tc.problem))
		code, _, stderr := runSNCommand(t, tc.command+" -e "+endpoint)
		if code != tc.exit || strings.Contains(stderr, "older version") != tc.older {
			t.Errorf("%s with %s: exit code %d: %s", tc.command, tc.problem, code, stderr)
		}
	}
}

func TestCheckWarnsOfListenersThatServeNobody(t *testing.T) {
	const waiting = "waiting for feature level 12 (upgrade all nodes): sn"
	endpoint := nodeAnswering(t, http.StatusOK, `{"status":"ok","checks":[{"name":"listeners","ok":true,"detail":"`+waiting+`"}]}`)
	code, stdout, stderr := runSNCommand(t, "check listeners -e "+endpoint)
	if code != exitOK || stdout != "listeners  ok\n" || !strings.Contains(stderr, waiting) {
		t.Errorf("exit code %d, stdout %q, stderr %q", code, stdout, stderr)
	}
	if _, _, stderr := runSNCommand(t, "check -q -e "+endpoint); stderr != "" {
		t.Errorf("with -q: %s", stderr)
	}
}

func TestMQTTSNTimeoutSaysWhereToFindTheCause(t *testing.T) {
	err := snError(snclient.ErrTimeout)
	if got := strings.Join(hints(err), "\n"); exitCode(err) != exitTimeout || !strings.Contains(got, "flotilla alarm ls") {
		t.Errorf("exit code %d, hints %q", exitCode(err), got)
	}
}
