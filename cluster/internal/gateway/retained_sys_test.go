package gateway

import "testing"

func TestFindsBridges(t *testing.T) {
	for filter, want := range map[string]bool{
		"$SYS/#": true, "$SYS/broker/#": true, "$SYS/broker/connection/#": true, "$SYS/broker/connection/edge/state": true,
		"$SYS/+/+/edge/state": true, "$SYS/broker/+/+/state": true,
		"$SYS": false, "$SYS/broker/connection": false, "$SYS/broker/+": false, "$SYS/broker/uptime": false, "$SYS/cluster/#": false,
		"$SYS/broker/clients/+/state": false,
	} {
		if got := findsBridges(filter); got != want {
			t.Errorf("%s: got %v, want %v", filter, got, want)
		}
	}
}
