package config

import (
	"strings"
	"testing"
)

// TestSettingsHaveTheirRange: the file forms a cluster with nothing that flotilla settings set would refuse.
func TestSettingsHaveTheirRange(t *testing.T) {
	for set, want := range map[string]string{
		"mqtt.max_keepalive=65540s":       "65540s is out of range: use 0 to 65535s",
		"mqtt.max_keepalive=1500ms":       "not a whole number of seconds",
		"mqtt.max_session_expiry=49711d":  "49711d is out of range",
		"mqtt.max_subscriptions=0":        "0 is out of range",
		"mqtt.max_inflight=65536":         "65536 is out of range",
		"mqtt.tcp_keepalive=10h":          "10h is out of range",
		"mqtt.max_qos=3":                  "3 is out of range",
		"mqtt.receive_maximum=65536":      "65536 is out of range",
		"mqtt.topic_alias_maximum=65536":  "65536 is out of range",
		"mqtt.max_packet_size=0.5KiB":     "512 is out of range: use 1KiB to 256MiB",
		"inbox.max_messages=0":            "",
		"mqtt.max_packet_size=1.5KiB":     "",
		"mqtt.max_keepalive=65535s":       "",
		"mqtt.max_session_expiry=1d12h3s": "",
		"retained.expiry=0":               "",
	} {
		key, _, _ := strings.Cut(set, "=")
		_, err := Load(Input{Sets: []string{"settings." + set}})
		switch {
		case want == "" && err != nil:
			t.Errorf("%s: %v", set, err)
		case want != "" && (err == nil || !strings.Contains(err.Error(), "settings."+key+": ") || !strings.Contains(err.Error(), want)):
			t.Errorf("%s: %v, want %q", set, err, want)
		}
	}
}
