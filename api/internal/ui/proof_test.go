package ui

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAProofDependsOnClusterAndNonce(t *testing.T) {
	proof := func(id, nonce string) string {
		w, d := httptest.NewRecorder(), Dashboard{ClusterID: func() string { return id }}
		d.ServeFile(w, httptest.NewRequest("GET", "/ui/proof?nonce="+nonce, nil), proofName)
		return w.Body.String()
	}
	p := proof("ours", "1")
	if p != proof("ours", "1") || p == proof("ours", "2") || p == proof("theirs", "1") {
		t.Errorf("%q does not stand for one cluster and one nonce", p)
	}
	if strings.Contains(p, "ours") || proof("", "1") != "" {
		t.Error("a proof tells the id, or a node without a cluster has one")
	}
}
