package listener

import (
	"strings"
	"testing"
)

func TestDashboardOrigins(t *testing.T) {
	for _, c := range []struct{ client, admin, want string }{
		{"127.0.0.1:1883", "127.0.0.1:8080", "127.0.0.1:8080 localhost:8080"},
		{"localhost:1883", "[::]:8080", "127.0.0.1:8080 localhost:8080"},
		{"[::1]:1883", "192.0.2.1:8080", "192.0.2.1:8080"},
		{"127.0.0.1:1883", "none", ""},
		{":1883", "127.0.0.1:8080", ""},
		{"192.0.2.1:1883", "127.0.0.1:8080", ""},
	} {
		if got := strings.Join(dashboardOrigins(c.client, c.admin), " "); got != c.want {
			t.Errorf("%+v: %q", c, got)
		}
	}
}
