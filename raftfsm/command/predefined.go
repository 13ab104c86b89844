package command

import "math"

// ClientIDLevel is the level of a predefined topic that stands for the client ID.
const ClientIDLevel = "${clientid}"

// PredefinedTopic gives an MQTT-SN topic ID the same meaning for all clients of a tenant.
type PredefinedTopic struct {
	Tenant string
	ID     uint16
	// Topic is a topic name. One of its levels may be ClientIDLevel.
	Topic string
}

// EditTopics adds or replaces predefined topics. An entry with an empty topic removes its ID. Results: OK;
// Invalid.
type EditTopics struct{ Topics []PredefinedTopic }

// Append adds the record: 1 tenant, 2 ID, 3 topic. Stores share it.
func (t *PredefinedTopic) Append(dst []byte) []byte {
	dst = putString(dst, 1, t.Tenant)
	dst = putUint(dst, 2, uint64(t.ID))
	return putString(dst, 3, t.Topic)
}

// Decode reads what Append wrote. It aliases record. An ID above 16 bits becomes the reserved ID 65535.
func (t *PredefinedTopic) Decode(record []byte) error {
	*t = PredefinedTopic{}
	f := fields{b: record}
	for f.next() {
		switch f.num {
		case 1:
			t.Tenant = f.string()
		case 2:
			t.ID = uint16(min(f.uint(), math.MaxUint16))
		case 3:
			t.Topic = f.string()
		}
	}
	return f.err("predefined topic")
}

// AppendEditTopics adds the command. Fields: 1 topic (repeated).
func AppendEditTopics(dst []byte, c *EditTopics) []byte {
	dst, mark := begin(dst, KindEditTopics)
	for i := range c.Topics {
		var m int
		dst, m = openField(dst, 1)
		dst = closeAt(c.Topics[i].Append(dst), m)
	}
	return closeAt(dst, mark)
}

// Decode reads the payload of an edit-topics command. It aliases b.
func (c *EditTopics) Decode(b []byte) error {
	*c = EditTopics{}
	f := fields{b: b}
	for f.next() {
		if f.num != 1 {
			continue
		}
		var t PredefinedTopic
		if err := t.Decode(f.bytes()); err != nil {
			return err
		}
		c.Topics = append(c.Topics, t)
	}
	return f.err("edit-topics")
}
