package web

import (
	"net/http"
	"testing"

	"github.com/flotilla-mqtt/flotilla/internal/connect/connecttest"
)

func TestProbeOfAWebhook(t *testing.T) {
	for _, c := range [][3]string{
		{"401", "path: in", "ok.*warning.*401"}, {"308", "", "ok.*warning.*redirect"},
		{"502", "", "ok.*warning.*502"}, {"407", "", "refused.*407"},
		{"401", "path: =topic", "ok.*OPTIONS got 401"}, {"405", "", "ok.*only a POST"},
	} {
		server := serve(t, func(w http.ResponseWriter, _ string) { statusOfBody(w, c[0]) })
		connecttest.Probe(t, hook(t, server.URL, c[1]).Probe, c[2])
	}
	server := serve(t, accept)
	connecttest.Probe(t, hook(t, server.URL, "path: in, query: {key: k, of: =topic}").Probe, "ok")
	if got := server.received(); got != "/in?key=k " {
		t.Errorf("the request was %q", got)
	}
}
