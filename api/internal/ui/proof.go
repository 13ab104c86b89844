package ui

import (
	"crypto/hmac"
	"crypto/sha256"
	"fmt"
	"net/http"
)

// proofName is the file that all nodes of one cluster answer alike, for one nonce. The page compares two
// answers before it shows its key to another address.
const proofName = "proof"

// serveProof returns false while the node has no cluster. Strangers may ask, so the answer must not tell the
// cluster's id: the made-up salts of SCRAM derive from it.
func (d Dashboard) serveProof(w http.ResponseWriter, r *http.Request) bool {
	if d.ClusterID() == "" {
		return false
	}
	mac := hmac.New(sha256.New, []byte("flotilla dashboard proof\x00"+d.ClusterID()))
	mac.Write([]byte(r.URL.Query().Get("nonce")))
	h := w.Header()
	h.Set("Content-Type", "text/plain; charset=utf-8")
	h.Set("Cache-Control", "no-store")
	h.Set("Access-Control-Allow-Origin", "*")
	_, _ = fmt.Fprintf(w, "%x", mac.Sum(nil)) // fails only if the browser has left
	return true
}
