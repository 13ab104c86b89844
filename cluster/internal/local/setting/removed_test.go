package setting

import (
	"strings"
	"testing"
)

func TestRemovedSettingIsExplained(t *testing.T) {
	for _, name := range []string{"inbox.qos0_retained", "settings.inbox.qos0_retained"} {
		if _, _, err := Judge(name, "false"); err == nil || !strings.Contains(err.Error(), "inbox.qos0_retained was removed") {
			t.Errorf("setting %s returns %v", name, err)
		}
	}
}
