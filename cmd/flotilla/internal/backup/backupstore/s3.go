package backupstore

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/minio/minio-go/v7"
	"github.com/minio/minio-go/v7/pkg/encrypt"
)

const (
	// partSize is the size of the one buffer that an upload holds.
	partSize = 16 << 20
	// maxParts is the limit of S3.
	maxParts = 10_000
	// abortTimeout bounds the cleanup of a failed upload, which also runs when its context is cancelled.
	abortTimeout = 3 * time.Second
	// minSecret is the length below which a key is not hidden in errors: it would match ordinary words.
	minSecret = 8
)

// S3 is a Store under a prefix in a bucket.
type S3 struct {
	core           *minio.Core
	http           *http.Client
	bucket, prefix string
	partSize       int
	sse            encrypt.ServerSide // nil leaves the encryption to the bucket
	secrets        []string
}

// Close closes the idle connections.
func (s *S3) Close() { s.http.CloseIdleConnections() }

// failed describes the error of a request. It hides the keys, because a service may quote the request.
func (s *S3) failed(action, name string, err error) error {
	if err == nil {
		return nil
	}
	text := err.Error()
	if code := minio.ToErrorResponse(err).Code; code != "" {
		text = code + ": " + text
	}
	for _, secret := range s.secrets {
		if len(secret) >= minSecret {
			text = strings.ReplaceAll(text, secret, "***")
		}
	}
	return fmt.Errorf("%s s3://%s/%s%s: %.500s", action, s.bucket, s.prefix, name, text)
}

// List implements Store.
func (s *S3) List(ctx context.Context) ([]File, error) {
	var files []File
	err := retry(ctx, func() error {
		files = nil
		for o := range s.core.ListObjectsIter(ctx, s.bucket, minio.ListObjectsOptions{Prefix: s.prefix}) {
			if o.Err != nil {
				return o.Err
			}
			if name := strings.TrimPrefix(o.Key, s.prefix); isBackupName(name) {
				files = append(files, File{Name: name, Bytes: o.Size, Modified: o.LastModified.UTC()})
			}
		}
		return ctx.Err() // the iterator stops silently when ctx is done
	})
	if err != nil {
		return nil, s.failed("list", "", err)
	}
	return files, nil
}

// Delete implements Store.
func (s *S3) Delete(ctx context.Context, name string) error {
	err := retry(ctx, func() error { return s.core.RemoveObject(ctx, s.bucket, s.prefix+name, minio.RemoveObjectOptions{}) })
	if minio.ToErrorResponse(err).Code == minio.NoSuchKey {
		return nil
	}
	return s.failed("delete", name, err)
}

// DeletePartial implements Store. It handles one page of uploads; the next call handles the rest.
func (s *S3) DeletePartial(ctx context.Context, prefix string, abandoned func(name string) bool) error {
	page, err := s.core.ListMultipartUploads(ctx, s.bucket, s.prefix+prefix, "", "", "", 1000)
	for _, u := range page.Uploads {
		if strings.HasPrefix(u.Key, s.prefix+prefix) && abandoned(u.Key[len(s.prefix):]) {
			err = errors.Join(err, s.core.AbortMultipartUpload(ctx, s.bucket, u.Key, u.UploadID))
		}
	}
	return s.failed("abort incomplete uploads of", prefix+"*", err)
}

// Create implements Store.
func (s *S3) Create(ctx context.Context, name string) (Upload, error) {
	return &s3Upload{ctx: ctx, s: s, name: name, buf: make([]byte, 0, s.partSize), sum: sha256.New()}, nil
}

// s3Upload sends a small file in one request and a large one in parts. It does not hand a stream to the
// library's PutObject, which takes io.ErrUnexpectedEOF for the end of the data and would complete a truncated
// file.
type s3Upload struct {
	ctx   context.Context // of the upload
	s     *S3
	name  string
	buf   []byte
	id    string // of the multipart upload, while there is one
	parts []minio.CompletePart
	sum   hash.Hash // of the whole file
}

func (u *s3Upload) key() string { return u.s.prefix + u.name }

// Write implements io.Writer.
func (u *s3Upload) Write(p []byte) (int, error) {
	u.sum.Write(p)
	for rest := p; len(rest) > 0; {
		if len(u.buf) == cap(u.buf) {
			if err := u.sendPart(); err != nil {
				return len(p) - len(rest), u.s.failed("write", u.name, err)
			}
		}
		n := min(len(rest), cap(u.buf)-len(u.buf))
		u.buf, rest = append(u.buf, rest[:n]...), rest[n:]
	}
	return len(p), nil
}

// checksums lets the service verify the buffer. Buckets with object lock require the MD5.
func (u *s3Upload) checksums() (md5Base64, sha256Hex string) {
	m, s := md5.Sum(u.buf), sha256.Sum256(u.buf)
	return base64.StdEncoding.EncodeToString(m[:]), hex.EncodeToString(s[:])
}

func (u *s3Upload) sendPart() (err error) {
	if len(u.parts) == maxParts {
		return fmt.Errorf("the backup is larger than the limit of %d GiB", int64(maxParts)*int64(cap(u.buf))>>30)
	}
	if u.id == "" {
		// S3 takes the encryption headers with this request, and rejects them on the parts.
		opts := minio.PutObjectOptions{ServerSideEncryption: u.s.sse}
		err = retry(u.ctx, func() (err error) {
			u.id, err = u.s.core.NewMultipartUpload(u.ctx, u.s.bucket, u.key(), opts)
			return err
		})
		if err != nil || u.id == "" {
			return cmp.Or(err, errNotS3)
		}
	}
	opts := minio.PutObjectPartOptions{DisableContentSha256: true} // no chunked signature: not all services have it
	opts.Md5Base64, opts.Sha256Hex = u.checksums()
	number := len(u.parts) + 1
	var part minio.ObjectPart
	err = retry(u.ctx, func() (err error) {
		part, err = u.s.core.PutObjectPart(u.ctx, u.s.bucket, u.key(), u.id, number, bytes.NewReader(u.buf), int64(len(u.buf)), opts)
		return err
	})
	if err != nil {
		return err
	}
	u.parts, u.buf = append(u.parts, minio.CompletePart{PartNumber: number, ETag: part.ETag}), u.buf[:0]
	return nil
}

// Commit implements Upload.
func (u *s3Upload) Commit() error {
	if u.id == "" {
		m, s := u.checksums()
		err := retry(u.ctx, func() error {
			_, err := u.s.core.PutObject(u.ctx, u.s.bucket, u.key(), bytes.NewReader(u.buf), int64(len(u.buf)), m, s,
				minio.PutObjectOptions{DisableContentSha256: true, ServerSideEncryption: u.s.sse})
			return err
		})
		return u.s.failed("write", u.name, u.confirm(err))
	}
	err := u.sendPart()
	if err == nil {
		err = retry(u.ctx, func() error { // the library fails unless the response names the bucket
			_, err := u.s.core.CompleteMultipartUpload(u.ctx, u.s.bucket, u.key(), u.id, u.parts, minio.PutObjectOptions{})
			return err
		})
		err = u.confirm(err)
	}
	if err == nil {
		u.id = ""
	}
	return u.s.failed("write", u.name, err)
}

// confirm reads the file back if the result of the last request leaves open whether it was stored. Some services send
// no ETag, and some have forgotten a completed upload when the request is repeated after a lost response.
func (u *s3Upload) confirm(result error) error {
	if !errors.Is(result, errNotS3) && minio.ToErrorResponse(result).Code != minio.NoSuchUpload {
		return result
	}
	body, _, err := u.s.Open(u.ctx, u.name)
	if err != nil {
		return result
	}
	defer body.Close()
	stored := sha256.New()
	if _, err := io.Copy(stored, body); err != nil || !bytes.Equal(stored.Sum(nil), u.sum.Sum(nil)) {
		return result
	}
	return nil
}

// Abort implements Upload.
func (u *s3Upload) Abort() {
	if u.id == "" {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(u.ctx), abortTimeout)
	defer cancel()
	_ = u.s.core.AbortMultipartUpload(ctx, u.s.bucket, u.key(), u.id) // if this fails, DeletePartial does it later
	u.id = ""
}
