package router_test

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/router"
)

func TestStreamsStoreOnlyTheEventsBelowSys(t *testing.T) {
	for filter, stored := range map[string]bool{
		"#": true, "$SYSTEM/#": true, "$SYS/clients/+": true, "$SYS/receipts/#": true,
		"$SYS": false, "$SYS/#": false, "$SYS/+/a": false, "$SYS/receipts": false, "$SYS/broker/uptime": false,
	} {
		if err := router.UnstoredSysFilter(filter); (err == nil) != stored {
			t.Errorf("%s: %v", filter, err)
		}
	}
}
