package bench

import (
	"crypto/tls"
	"testing"
)

func TestClientsUseTheTLSConfiguration(t *testing.T) {
	cfg := DefaultConfig()
	cfg.TLS = &tls.Config{ServerName: "broker"}
	for _, role := range []string{"p", "s"} {
		if got := newPlan(cfg).options(role, 0).TLS; got != cfg.TLS {
			t.Errorf("role %s connects with the TLS configuration %p, want %p", role, got, cfg.TLS)
		}
	}
}
