package command

import "testing"

func groupSamples() []sample {
	start := &GroupStart{Stream: "s", StreamID: 7, Epoch: 8, Positions: []FeedPosition{{0, 1}, {2, 300}}, Truncated: true}
	rewind := Queue{Key: "$share/g/a", Op: QueueRewind, Group: start}
	feed := Queue{Key: rewind.Key, Op: QueueFeed, Feed: &Feed{
		Epoch: 8, Source: 1, From: FeedPosition{2, 300}, To: FeedPosition{3, 310}, Missed: 4, Now: 5, Messages: [][]byte{{1}, {2, 3}},
	}}
	member := ShareMember{Filter: rewind.Key, Event: ShareOpen, Declared: true, Group: start}
	return []sample{
		{"queue-rewind", KindQueue, AppendQueue(nil, &rewind), rewind, decoded[Queue]},
		{"queue-feed", KindQueue, AppendQueue(nil, &feed), feed, decoded[Queue]},
		{"share-member-group", KindShareMember, AppendShareMember(nil, &member), member, decoded[ShareMember]},
	}
}

func TestMessageKeepsItsPlace(t *testing.T) {
	m := Message{Place: PlaceAt(63, 2)}
	raw := m.Append(nil)
	got, err := DecodeMessage(raw)
	if partition, offset := got.Place.Split(); err != nil || string(raw) != "\x70\xbf\x01" || m.Size() != 3 || partition != 63 || offset != 2 {
		t.Errorf("%x is read as %d:%d, %v", raw, partition, offset, err)
	}
}
