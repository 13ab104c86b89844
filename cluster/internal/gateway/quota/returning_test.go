package quota

import (
	"hash/maphash"
	"strconv"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestClaimsForgetThoseThatAreNotUsed(t *testing.T) {
	c, client := claims{seed: maphash.MakeSeed()}, command.SessionKey{ClientID: "c"}
	c.add(client, []byte("used"))
	c.add(client, []byte("unused"))
	for i := range 3 * claimsPerGeneration {
		if c.add(client, []byte(strconv.Itoa(i))); i%1000 == 0 && !c.has(client, []byte("used")) {
			t.Fatalf("a claim in use was forgotten after %d others", i)
		}
	}
	if n := len(c.newer) + len(c.older); n > 2*claimsPerGeneration || c.has(client, []byte("unused")) {
		t.Errorf("%d claims are kept", n)
	}
}
