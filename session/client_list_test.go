package session

import "testing"

func TestClientList(t *testing.T) {
	id := &Identity{ClientID: "user:7", Principal: Principal{Username: "erp"}}
	for list, want := range map[ClientList]bool{
		"*": true, "us*": true, "client:user:7": true, "a,user:erp": true, "user:e*": true, "tenant:default": true,
		"": false, "us": false, "user:7": false, "erp": false, "user:er": false, "tenant:acme": false,
	} {
		if got := list.has(id); got != want {
			t.Errorf("%q: got %v", list, got)
		}
	}
	if ClientList("user:*").has(&Identity{ClientID: "c"}) {
		t.Error("user:* selects an anonymous client")
	}
}
