package kafka

import (
	"encoding/binary"
	"io"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/flotilla-mqtt/flotilla/router"
)

// readOnly is what producers are told.
const readOnly = "streams are read-only for Kafka clients: publish over MQTT"

// skimmer reads the fields of a request without holding it in memory. After an error, all fields are zero.
type skimmer struct {
	r   io.LimitedReader
	err error
}

func (s *skimmer) read(n int) []byte {
	b := make([]byte, n)
	if s.err == nil {
		_, s.err = io.ReadFull(&s.r, b)
	}
	return b
}

func (s *skimmer) int16() int16 { return int16(binary.BigEndian.Uint16(s.read(2))) }
func (s *skimmer) int32() int32 { return int32(binary.BigEndian.Uint32(s.read(4))) }

func (s *skimmer) skip(n int64) {
	if s.err == nil && n > 0 {
		_, s.err = io.CopyN(io.Discard, &s.r, n)
	}
}

// skimProduce reads a Produce request of version 3 to 8, and discards its records.
func skimProduce(r io.Reader, h *header) (*kmsg.ProduceRequest, error) {
	s := skimmer{r: io.LimitedReader{R: r, N: int64(h.body)}}
	s.skip(int64(s.int16())) // the transactional ID
	req := &kmsg.ProduceRequest{Acks: s.int16(), TimeoutMillis: s.int32()}
	partitions := 0
	for topics := s.int32(); topics > 0 && s.err == nil; topics-- {
		size := int(s.int16())
		if size < 0 || size > maxTopicName || len(req.Topics) == maxTopics {
			return nil, violated(closedMalformed, "a Produce request has an invalid topic name, or too many")
		}
		t := kmsg.ProduceRequestTopic{Topic: string(s.read(size))}
		for n := s.int32(); n > 0 && s.err == nil; n-- {
			if partitions++; partitions > maxPartitions {
				return nil, violated(closedTooLarge, "a Produce request names more than %d partitions", maxPartitions)
			}
			t.Partitions = append(t.Partitions, kmsg.ProduceRequestTopicPartition{Partition: s.int32()})
			s.skip(int64(s.int32()))
		}
		req.Topics = append(req.Topics, t)
	}
	if s.skip(s.r.N); s.err != nil && s.r.N == 0 {
		return nil, violated(closedMalformed, "malformed Produce request")
	}
	return req, s.err
}

// maxTopicName is Kafka's limit, which is above that of a stream's name.
const maxTopicName = max(249, router.MaxStreamName)

// refuseProduce uses an error that every client knows, and that none retries.
func (c *conn) refuseProduce(req *kmsg.ProduceRequest) kmsg.Response {
	resp := kmsg.NewPtrProduceResponse()
	for _, t := range req.Topics {
		rt := kmsg.ProduceResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			rp := kmsg.NewProduceResponseTopicPartition()
			rp.Partition, rp.BaseOffset, rp.ErrorMessage = p.Partition, -1, new(readOnly)
			rp.ErrorCode = c.met.code(kerr.TopicAuthorizationFailed)
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return resp
}

// initProducer lets an idempotent producer go on to its first Produce request, because some clients repeat a refused
// InitProducerId for ever, and others hide its error.
func (c *conn) initProducer(req *kmsg.InitProducerIDRequest) kmsg.Response {
	resp := kmsg.NewPtrInitProducerIDResponse()
	if req.TransactionalID != nil {
		resp.ErrorCode, resp.ProducerEpoch = c.met.code(kerr.TransactionalIDAuthorizationFailed), -1
	} else {
		resp.ProducerID = 1
	}
	return resp
}
