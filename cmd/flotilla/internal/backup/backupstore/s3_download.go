package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/minio/minio-go/v7"
)

// Open returns the content of a file and its size. The reader resumes a broken download, and fails with ErrDownload.
func (s *S3) Open(ctx context.Context, name string) (io.ReadCloser, int64, error) {
	ctx, cancel := context.WithCancel(ctx)
	d := &s3Download{ctx: ctx, cancel: cancel, s: s, name: name}
	if err := retry(ctx, d.request); err != nil {
		cancel()
		return nil, 0, s.failed("read", name, err)
	}
	return d, d.size, nil
}

type s3Download struct {
	ctx          context.Context // of the download
	cancel       context.CancelFunc
	s            *S3
	name, etag   string
	offset, size int64
	body         io.ReadCloser // nil between two requests
	err          error         // of all further reads
}

// request asks for the rest of the file.
func (d *s3Download) request() error {
	var opts minio.GetObjectOptions
	if d.offset > 0 {
		opts.Set("Range", fmt.Sprintf("bytes=%d-", d.offset))
	}
	body, info, header, err := d.s.core.GetObject(d.ctx, d.s.bucket, d.s.prefix+d.name, opts)
	if reply := minio.ToErrorResponse(err); reply.Code == minio.InternalError && reply.StatusCode == 0 {
		return fmt.Errorf("%w (%s)", errNotS3, reply.Message) // the library's own error for invalid headers
	} else if err != nil {
		return err
	}
	switch sent := header.Get("Content-Range"); {
	case d.offset == 0:
		d.etag, d.size = info.ETag, info.Size
	case info.ETag != d.etag:
		err = errReplaced
	case sent == "": // a proxy may ignore Range
		_, err = io.CopyN(io.Discard, body, d.offset)
	case !strings.HasPrefix(sent, fmt.Sprintf("bytes %d-", d.offset)):
		err = errNotS3
	}
	if err != nil {
		_ = body.Close() // it was only read
		return err
	}
	d.body = body
	return nil
}

// Read implements io.Reader. Each read has its own retries, so a download lasts as long as it makes progress.
func (d *s3Download) Read(p []byte) (n int, _ error) {
	if d.err != nil {
		return 0, d.err
	}
	err := retry(d.ctx, func() (err error) {
		n, err = d.readOnce(p)
		return err
	})
	if err != nil {
		d.err = fmt.Errorf("%w after %d bytes: %w", ErrDownload, d.offset, d.s.failed("read", d.name, err))
	}
	return n, d.err
}

// readOnce returns an error only if it has read nothing. It records the end of the file in d.err.
func (d *s3Download) readOnce(p []byte) (int, error) {
	if d.body == nil {
		if err := d.request(); err != nil {
			return 0, err
		}
	}
	n, err := d.body.Read(p)
	if d.offset += int64(n); err == nil {
		return n, nil
	}
	_ = d.body.Close() // it was only read
	d.body = nil
	switch ended := errors.Is(err, io.EOF); {
	case d.offset == d.size, ended && d.offset > d.size: // an unknown size is -1
		d.err = io.EOF
	case n > 0:
	case ended:
		return 0, io.ErrUnexpectedEOF
	default:
		return 0, err
	}
	return n, nil
}

// Close cancels the request, which closes its connection. It may be called during a read.
func (d *s3Download) Close() error {
	d.cancel()
	return nil
}
