package decode

import (
	"bytes"
	"compress/gzip"
	"compress/zlib"
	"fmt"
	"io"
)

// DefaultMaxDecompressed is the default of the key max_decompressed.
const DefaultMaxDecompressed = 1 << 20

// Gunzip decompresses a payload. It stops at the first byte beyond the limit.
func Gunzip(payload []byte, limit int64) ([]byte, error) {
	return decompress("gzip", gzip.NewReader, payload, limit)
}

// inflate decompresses the body of a Sparkplug payload. What Eclipse Tahu calls DEFLATE has a zlib header.
func inflate(body []byte, limit int64) ([]byte, error) {
	if bytes.HasPrefix(body, []byte{0x1f, 0x8b}) {
		return Gunzip(body, limit)
	}
	return decompress("gzip or zlib", zlib.NewReader, body, limit)
}

func decompress[R io.Reader](
	format string, open func(io.Reader) (R, error), payload []byte, limit int64,
) ([]byte, error) {
	var data []byte
	r, err := open(bytes.NewReader(payload))
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, limit+1))
	}
	switch {
	case err != nil:
		return nil, fmt.Errorf("the payload is not %s: %w", format, plain(err))
	case int64(len(data)) > limit:
		return nil, fmt.Errorf("the payload expands beyond max_decompressed, which is %d bytes", limit)
	}
	return data, nil
}
