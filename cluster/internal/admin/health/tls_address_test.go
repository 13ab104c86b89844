package health_test

import (
	"crypto/tls"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
)

func TestStatusHasTheAddressOfANodeThatListensOnlyOnTLS(t *testing.T) {
	t.Parallel()
	issuer := httptest.NewTLSServer(nil)
	issuer.Close()
	cfg := clustertest.MemberConfig(t, "n1")
	cfg.Settings.Shards = 1
	cfg.MQTTAddr, cfg.MQTTSAddr = "none", "127.0.0.1:0"
	cfg.MQTTTLS = &tls.Config{Certificates: issuer.TLS.Certificates}
	n := clustertest.Start(t, cfg)
	defer clustertest.Stop(t, n)
	clustertest.WaitReady(t, n)
	if got := n.Status(t.Context()).Nodes[0]; got.MQTTAddr != "" || !strings.HasPrefix(got.MQTTSAddr, "127.0.0.1:") {
		t.Errorf("MQTT address %q, TLS address %q", got.MQTTAddr, got.MQTTSAddr)
	}
}
