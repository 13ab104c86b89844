package recording

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// Disconnect describes a client's DISCONNECT, with its reason code and the start of its reason string.
func Disconnect(d *mqtt.Disconnect) string {
	text := "DISCONNECT"
	if d.Code != mqtt.NormalDisconnection {
		text += fmt.Sprintf(" with reason code 0x%02X (%s)", byte(d.Code), d.Code)
	}
	if d.ReasonString != "" {
		text += fmt.Sprintf(", reason string %.200q", WithoutJWT(d.ReasonString))
	}
	return text
}
