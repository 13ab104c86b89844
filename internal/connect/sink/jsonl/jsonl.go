package jsonl

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/internal/connect/config"
	"github.com/flotilla-mqtt/flotilla/internal/connect/rule"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
	"github.com/flotilla-mqtt/flotilla/internal/lib/durable"
)

// maxFolders bounds how many files a sink remembers. A folder that was forgotten gets a new file.
const maxFolders = 100_000

// Sink writes the files of one session. It holds none open between batches: a rule may choose many folders.
type Sink struct {
	keys      *config.File
	connector string
	files     map[string]*file // the newest one of each folder
}

var _ sink.Sink = (*Sink)(nil)

type file struct {
	path string
	size int64
	made time.Time
}

type entry struct {
	Path string          `json:"path,omitempty"`
	Line json.RawMessage `json:"line"`
}

// New makes the sink of a connector.
func New(keys *config.File, connector string) *Sink {
	return &Sink{keys: keys, connector: connector, files: map[string]*file{}}
}

// Render makes the line and chooses its folder.
func (s *Sink) Render(in *rule.Input) (any, error) {
	folder, err := s.keys.Path.Name(in, "")
	if err != nil {
		return nil, err
	}
	if err := checkFolder(folder); err != nil {
		return nil, err
	}
	body, err := s.keys.Body.Body(in)
	if err != nil {
		return nil, err
	}
	line, err := sink.Element(in, s.keys.Body != nil, body)
	return &entry{Path: folder, Line: line}, err
}

func checkFolder(folder string) error {
	dots := slices.Contains(strings.Split(filepath.ToSlash(folder), "/"), "..")
	if folder != "" && (dots || !filepath.IsLocal(folder) || strings.ContainsFunc(folder, unicode.IsControl)) {
		return fmt.Errorf("the path %q is not a subdirectory of dir", folder)
	}
	return nil
}

// Store appends to the file of each folder.
func (s *Sink) Store(_ context.Context, batch []*sink.Record) error {
	folders := map[string][]*sink.Record{}
	for _, r := range batch {
		folder := r.Data.(*entry).Path
		folders[folder] = append(folders[folder], r)
	}
	for folder, records := range folders {
		var lines []byte
		for _, r := range records {
			lines = append(append(lines, r.Data.(*entry).Line...), '\n')
		}
		if err := s.write(folder, lines); err != nil {
			return s.classify(err)
		}
		for _, r := range records {
			r.Stored = true
		}
	}
	return nil
}

func (s *Sink) classify(err error) error {
	badName := errors.Is(err, syscall.ENAMETOOLONG) || errors.Is(err, syscall.ENOTDIR)
	switch {
	case badName && s.keys.Path != nil:
		return sink.Misdirected(s.keys.Path, err)
	case badName || errors.Is(err, fs.ErrPermission) || errors.Is(err, syscall.EROFS):
		return sink.Refuse(err)
	case errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EIO):
		return sink.Outage(err) // a short line may still fit where a long one does not
	default:
		return &sink.BusyError{Err: err}
	}
}

func (s *Sink) write(folder string, lines []byte) (err error) {
	f := s.files[folder]
	if f == nil || !s.takes(f, len(lines)) {
		if f, err = s.create(folder); err != nil {
			return err
		}
	}
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return err
	}
	if _, err = out.Write(lines); err == nil {
		err = out.Sync()
	}
	if err == nil {
		f.size += int64(len(lines))
	} else {
		_ = out.Truncate(f.size) // if half a line stays, takes sees the wrong size
	}
	return errors.Join(err, out.Close())
}

// takes reports whether a file has room, is young enough, and is as this sink has left it.
func (s *Sink) takes(f *file, more int) bool {
	info, err := os.Stat(f.path)
	return err == nil && info.Size() == f.size && time.Since(f.made) < time.Duration(s.keys.MaxAge) &&
		(f.size == 0 || f.size+int64(more) <= int64(s.keys.MaxBytes))
}

func (s *Sink) create(folder string) (*file, error) {
	dir, now := filepath.Join(s.keys.Dir, folder), time.Now()
	if err := durable.MakeDir(dir, 0o750); err != nil {
		return nil, err
	}
	name := fmt.Sprintf("%s-%s-%.6s.jsonl", s.connector, now.UTC().Format("20060102T150405.000000Z"),
		rand.Text())
	f := &file{path: filepath.Join(dir, name), made: now}
	out, err := os.OpenFile(f.path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o640)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(out.Close(), durable.SyncDir(dir)); err != nil {
		return nil, err
	}
	if len(s.files) >= maxFolders {
		clear(s.files)
	}
	s.files[folder] = f
	return f, nil
}

// Probe writes a file in the folder, or in its nearest parent that exists, and removes the file.
func (s *Sink) Probe(ctx context.Context) error {
	folder, constant := s.keys.Path.Constant()
	if err := checkFolder(folder); err != nil {
		return err
	}
	if s.keys.Path != nil && !constant {
		sink.Unverified(ctx, "the subdirectories of %s, because path is an expression", s.keys.Dir)
	}
	for dir := filepath.Join(s.keys.Dir, folder); ; dir = filepath.Dir(dir) {
		f, err := os.CreateTemp(dir, ".probe")
		if err == nil {
			if os.Geteuid() == 0 {
				sink.Unverified(ctx, "whether a user other than root may write to %s", dir)
			}
			_, err = f.WriteString("\n") // a full disk may still take an empty file
			return errors.Join(err, f.Sync(), f.Close(), os.Remove(f.Name()))
		}
		// A name that exists nevertheless may be a dangling link, in whose place no folder can be made.
		if _, absent := os.Lstat(dir); absent == nil || !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
			return err
		}
	}
}

// Close has nothing to close.
func (*Sink) Close() {}
