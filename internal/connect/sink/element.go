package sink

import "github.com/flotilla-mqtt/flotilla/internal/connect/rule"

// Element is a message as one JSON value, for a line of a file or an element of an array. A body that the
// rule has shaped stands alone. A plain payload stands in an object with the id.
func Element(in *rule.Input, shaped bool, body any) ([]byte, error) {
	if shaped {
		return rule.JSON(body)
	}
	object := map[string]any{"id": in.ID, "time": in.Time, "topic": in.Topic}
	if in.Client != "" {
		object["client"] = in.Client
	}
	if len(in.Props.UserProperties) > 0 {
		object["user"] = in.User()
	}
	return rule.JSON(rule.Embed(object, "payload", body))
}
