package api

import (
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/integration/apitest"
)

// TestRefusedCallersHoldNothing: who has no key, and never sends the body that he has announced, is
// disconnected.
func TestRefusedCallersHoldNothing(t *testing.T) {
	t.Parallel()
	f := apitest.New()
	f.Key(t, "root", "admin")
	addr := strings.TrimPrefix(serve(t, f), "http://")
	for request, want := range map[string]string{"POST /api/v1/messages": "401", "POST /nothing": "401", "GET /livez": "200"} {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, request+" HTTP/1.1\r\nHost: 127.0.0.1\r\nContent-Type: application/json\r\nContent-Length: 100\r\n\r\n{"); err != nil {
			t.Fatal(err)
		}
		_ = c.SetReadDeadline(time.Now().Add(refusedBody + 10*time.Second))
		if answer, err := io.ReadAll(c); err != nil || !strings.HasPrefix(string(answer), "HTTP/1.1 "+want) {
			t.Errorf("%s: %.80q, %v", request, answer, err)
		}
	}
}
