package pki

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/pki/ca"
)

func TestBadRequestUsesNoToken(t *testing.T) {
	member := Dir(t.TempDir())
	if err := member.Create("n1", time.Hour); err != nil {
		t.Fatal(err)
	}
	csr, err := Dir(t.TempDir()).request(ca.NodeKeyFile, "n2")
	if err != nil {
		t.Fatal(err)
	}
	forged := append(csr[:len(csr)-1:len(csr)-1], csr[len(csr)-1]^1)
	for want, in := range map[string]enrollRequest{
		"":                {Node: Node{ID: "n2"}, CSR: csr, Time: time.Now()},
		"clock":           {Node: Node{ID: "n2"}, CSR: csr, Time: time.Now().Add(time.Hour)},
		"node ID":         {Node: Node{ID: "pool/*"}, CSR: csr, Time: time.Now()},
		"signing request": {Node: Node{ID: "n2"}, CSR: forged, Time: time.Now()},
	} {
		body, err := json.Marshal(in)
		if err != nil {
			t.Fatal(err)
		}
		admitted := false
		request := fmt.Sprintf("POST /enroll HTTP/1.1\r\nHost: n1\r\nContent-Length: %d\r\n\r\n%s", len(body), body)
		_, err = member.answer(strings.NewReader(request), Member{Validity: time.Hour, Admit: func(Node, string, []byte) error {
			admitted = true
			return nil
		}})
		if admitted != (want == "") || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("admitted %t with %v, want an error about %q", admitted, err, want)
		}
	}
}
