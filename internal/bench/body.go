package bench

import (
	"encoding/binary"
	"math/rand/v2"
)

// The values of Config.Payload. They describe the bytes that follow the header.
const (
	// PayloadText repeats the alphabet, and compresses to almost nothing.
	PayloadText = "text"
	// PayloadRandom does not compress, neither within a message nor across messages.
	PayloadRandom = "random"
	// PayloadJSON resembles telemetry: the keys repeat, and each message has new values.
	PayloadJSON = "json"
)

// jsonRecord is repeated and cut to the size of the payload. Each # becomes a random digit.
const jsonRecord = `{"device":"sensor-######","time":17###########,"temperature":2#.##,"humidity":4#.#,` +
	`"lat":52.######,"lon":13.######,"status":"ok"},`

// newBody prepares body for a kind of payload, and returns the function that renews it for each message.
// The generator shares its CPUs with the broker, so that function only touches the bytes that change.
func newBody(kind string, body []byte) (renew func()) {
	source := rand.NewPCG(rand.Uint64(), rand.Uint64())
	switch kind {
	case PayloadRandom:
		return func() { fillRandom(source, body) }
	case PayloadJSON:
		return newJSONBody(source, body)
	}
	for i := range body {
		body[i] = 'a' + byte((headerBytes+i)%26)
	}
	return func() {}
}

func fillRandom(source *rand.PCG, b []byte) {
	for ; len(b) >= 8; b = b[8:] {
		binary.LittleEndian.PutUint64(b, source.Uint64())
	}
	for i := range b {
		b[i] = byte(source.Uint64())
	}
}

func newJSONBody(source *rand.PCG, body []byte) (renew func()) {
	var digits []int32
	for i := range body {
		if body[i] = jsonRecord[i%len(jsonRecord)]; body[i] == '#' {
			digits = append(digits, int32(i))
		}
	}
	values := make([]byte, len(digits))
	return func() {
		fillRandom(source, values)
		for i, at := range digits {
			body[at] = '0' + values[i]%10
		}
	}
}
