package kafka

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// The header of a record batch has batchHeaderBytes. Its length counts from lengthEnd, and its checksum from crcEnd.
	batchHeaderBytes, lengthEnd, crcEnd = 61, 12, 21
	// recordOverhead is the most that a record needs for its numbers, its ID and the names of its own headers.
	recordOverhead = 96
)

// recordBound returns an upper bound for the size of a message's record. A user property takes 5 bytes beside its key
// and value, and its header up to 6 and a prefix.
func recordBound(m *command.Message) int {
	return recordOverhead + 2*len(m.Topic) + len(m.Publisher) + int(m.PayloadSize()) + len(m.Props) + len(m.Props)/2
}

// startsBatch reports whether a message cannot join the batch of the one before. A batch has consecutive positions,
// and a large payload has a batch of its own.
func startsBatch(page []state.Delivery, i int, numbering router.StreamNumbering) bool {
	return i == 0 || page[i].Msg.Body.Size != 0 || page[i-1].Msg.Body.Size != 0 ||
		numbering.Position(page[i].Seq) != numbering.Position(page[i-1].Seq)+1
}

// encodeRecords returns messages as record batches of format 2. inMemory is their size without large payloads.
func encodeRecords(page []state.Delivery, numbering router.StreamNumbering, payloads Payloads, inMemory int) ([]segment, error) {
	var segments []segment
	var headers []byte
	b := make([]byte, 0, inMemory)
	for len(page) > 0 {
		n := 1
		for n < len(page) && !startsBatch(page, n, numbering) {
			n++
		}
		b = appendBatchHeader(b, numbering.Position(page[0].Seq), page[:n])
		var large []segment
		for i := range n {
			m := &page[i].Msg
			headers = appendHeaders(headers[:0], m)
			b = appendRecordStart(b, m, m.PublishedAt-page[0].Msg.PublishedAt, i, len(headers))
			if m.Body.Size == 0 {
				b = append(append(b, m.Payload...), headers...)
			} else if err := payloads.Keep(m); err != nil {
				return nil, err
			} else {
				large = []segment{{content: m.Content, size: int(m.Body.Size)}, {bytes: slices.Clone(headers)}}
			}
		}
		batch := append([]segment{{bytes: b}}, large...)
		if err := seal(batch); err != nil {
			return nil, err
		}
		segments, b, page = append(segments, batch...), b[len(b):], page[n:]
	}
	return segments, nil
}

// appendBatchHeader leaves the length and the checksum to seal.
func appendBatchHeader(b []byte, position uint64, batch []state.Delivery) []byte {
	const magic, none = 2, 0xff
	first, latest := batch[0].Msg.PublishedAt, int64(0)
	for i := range batch {
		latest = max(latest, batch[i].Msg.PublishedAt)
	}
	be := binary.BigEndian
	b = append(be.AppendUint64(b, position), 0, 0, 0, 0, none, none, none, none, magic) // the length and the leader epoch
	b = be.AppendUint32(append(b, 0, 0, 0, 0, 0, 0), uint32(len(batch)-1))              // the checksum and the attributes
	b = be.AppendUint64(be.AppendUint64(b, uint64(first)), uint64(latest))
	for range 8 + 2 + 4 { // the producer's ID, epoch and sequence
		b = append(b, none)
	}
	return be.AppendUint32(b, uint32(len(batch)))
}

// seal sets the length and the checksum of a batch. It reads a large payload for that.
func seal(batch []segment) error {
	head, sum := batch[0].bytes, crc32.New(crc32.MakeTable(crc32.Castagnoli))
	binary.BigEndian.PutUint32(head[lengthEnd-4:], uint32(sizeOf(batch)-lengthEnd))
	_, _ = sum.Write(head[crcEnd:]) // a hash takes everything
	for _, s := range batch[1:] {
		if err := s.writeTo(sum); err != nil {
			return err
		}
	}
	binary.BigEndian.PutUint32(head[crcEnd-4:], sum.Sum32())
	return nil
}

// appendRecordStart adds a record up to the length of its value.
func appendRecordStart(b []byte, m *command.Message, timeDelta int64, offsetDelta, headerBytes int) []byte {
	var fields, value [4 * binary.MaxVarintLen64]byte
	front := binary.AppendVarint(append(fields[:0], 0), timeDelta) // no attributes
	front = binary.AppendVarint(binary.AppendVarint(front, int64(offsetDelta)), int64(len(m.Topic)))
	length := binary.AppendVarint(value[:0], int64(m.PayloadSize()))
	b = binary.AppendVarint(b, int64(len(front)+len(m.Topic)+len(length)+int(m.PayloadSize())+headerBytes))
	return append(append(append(b, front...), m.Topic...), length...)
}

// appendHeaders adds the headers that the Kafka connector writes too. A user property cannot pass for one of ours.
func appendHeaders(b []byte, m *command.Message) []byte {
	var props []mqtt.Property
	_ = mqtt.ReadProps(m.Props, func(p mqtt.Property) bool { // they were checked when the message was published
		if p.ID == mqtt.PropUser {
			props = append(props, p)
		}
		return true
	})
	b = binary.AppendVarint(b, int64(2+min(len(m.Publisher), 1)+len(props)))
	b = appendText(appendText(b, "id"), m.ID.String())
	b = appendText(appendText(b, "topic"), m.Topic)
	if m.Publisher != "" {
		b = appendText(appendText(b, "client"), m.Publisher)
	}
	for _, p := range props {
		key := string(p.Key)
		if key == "id" || key == "topic" || key == "client" {
			key = "user-" + key
		}
		b = appendText(appendText(b, key), p.Value)
	}
	return b
}

func appendText[T string | []byte](b []byte, s T) []byte {
	return append(binary.AppendVarint(b, int64(len(s))), s...)
}
