package view

import (
	"encoding/json"
	"testing"
)

func TestMessageWithoutQoSUsesQoS1(t *testing.T) {
	var list []Message
	if err := json.Unmarshal([]byte(`[{"topic":"a"},{"topic":"a","qos":0},{"topic":"a","qos":2}]`), &list); err != nil {
		t.Fatal(err)
	}
	if list[0].QoS != 1 || list[1].QoS != 0 || list[2].QoS != 2 {
		t.Errorf("decoded %+v", list)
	}
	raw, err := json.Marshal([]Message{{Topic: "a"}, {Topic: "a", AtMostOnce: true}, list[1], list[2]})
	if want := `[{"topic":"a","qos":1},{"topic":"a","qos":0},{"topic":"a","qos":0},{"topic":"a","qos":2}]`; string(raw) != want {
		t.Errorf("encoded %s, %v", raw, err)
	}
}
