package backupstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"filippo.io/age"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

// MaxAgeKeyFile bounds a file of recipients or identities. A post-quantum recipient has about 2,000 bytes.
const MaxAgeKeyFile = 1 << 20

// Recipients are the public keys to which a backup is encrypted. Without any, it is not encrypted.
type Recipients []age.Recipient

// EncryptionOptions are the keys below backup.encryption.
type EncryptionOptions struct{ Recipient, RecipientsFile string }

// Read returns the recipients that the options name.
func (o EncryptionOptions) Read() (Recipients, error) {
	var keys, files []string
	if o.Recipient != "" {
		keys = []string{o.Recipient}
	}
	if o.RecipientsFile != "" {
		files = []string{o.RecipientsFile}
	}
	return ReadRecipients(keys, files)
}

// ReadRecipients parses public keys, and files with one key per line. Its errors are of type *OptionError.
func ReadRecipients(keys, files []string) (Recipients, error) {
	var all Recipients
	for _, key := range keys {
		if err := all.add([]byte(key)); err != nil {
			return nil, badOption("recipient", "%w", err)
		}
	}
	for _, file := range files {
		text, err := textfile.Read(file, MaxAgeKeyFile)
		if err != nil {
			return nil, badOption("recipients_file", "%w", err)
		}
		if err := all.add(text); err != nil {
			return nil, badOption("recipients_file", "%s: %w", file, err)
		}
	}
	return all, nil
}

// add does not pass on the parser's errors, because they quote the line, which may be a secret.
func (r *Recipients) add(text []byte) error {
	if bytes.Contains(bytes.ToUpper(text), []byte("AGE-SECRET-KEY-")) {
		return errors.New("this is a private key: use its public key, which age-keygen -y prints")
	}
	before := len(*r)
	for n, line := range textfile.Lines(text) {
		if line == "" || line[0] == '#' {
			continue
		}
		parsed, err := age.ParseRecipients(strings.NewReader(line))
		if err != nil {
			return fmt.Errorf("line %d is not a public key from age-keygen (age1...)", n)
		}
		*r = append(*r, parsed...)
	}
	if len(*r) == before {
		return errors.New("it contains no public key")
	}
	_, err := r.Encrypt(io.Discard) // age refuses to mix post-quantum keys with others
	return err
}

// Encrypt returns a writer that encrypts to w. Close completes the file and leaves w open. The caller must not
// close a backup that has failed, so that age reports the file as truncated.
func (r Recipients) Encrypt(w io.Writer) (io.WriteCloser, error) {
	if len(r) == 0 {
		return unencrypted{w}, nil
	}
	return age.Encrypt(w, r...)
}

type unencrypted struct{ io.Writer }

// Close implements io.Closer.
func (unencrypted) Close() error { return nil }

// Encrypted is a Store that encrypts the files that it creates.
type Encrypted struct {
	Store
	To Recipients
}

// Create implements Store.
func (e Encrypted) Create(ctx context.Context, name string) (Upload, error) {
	file, err := e.Store.Create(ctx, name)
	if err != nil {
		return nil, err
	}
	u := &encryptedUpload{file: file}
	if u.WriteCloser, err = e.To.Encrypt(io.MultiWriter(file, &u.stored)); err != nil {
		file.Abort()
		return nil, err
	}
	return u, nil
}

type encryptedUpload struct {
	io.WriteCloser
	file   Upload
	stored byteCount
}

// Commit implements Upload.
func (u *encryptedUpload) Commit() error {
	if err := u.Close(); err != nil {
		return err
	}
	return u.file.Commit()
}

// Abort implements Upload.
func (u *encryptedUpload) Abort() { u.file.Abort() }

// StoredBytes returns the size of the file of a committed upload, given the number of bytes written to it.
func StoredBytes(u Upload, written int64) int64 {
	if e, ok := u.(*encryptedUpload); ok {
		return int64(e.stored)
	}
	return written
}

type byteCount int64

// Write implements io.Writer.
func (c *byteCount) Write(p []byte) (int, error) {
	*c += byteCount(len(p))
	return len(p), nil
}
