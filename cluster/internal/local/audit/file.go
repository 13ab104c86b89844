package audit

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"github.com/cockroachdb/pebble/v2/vfs"
)

const (
	fileName = "audit.log"
	// fileSlack is how far the file may grow beyond twice its compacted size.
	fileSlack = 4 << 20
)

// file stores a set. Each line has a CRC-32 in hex, a space and a batch as JSON.
type file struct {
	fs        vfs.FS
	dir       string
	size      int64 // the end of the last whole line
	compacted int64 // the size after the last rewrite
}

func (f *file) path() string { return f.fs.PathJoin(f.dir, fileName) }

func checksum(body []byte) string { return fmt.Sprintf("%08x", crc32.ChecksumIEEE(body)) }

// load merges the file into s. It ignores an unfinished last line, which the next append overwrites.
func (f *file) load(s *set) error {
	in, err := f.fs.Open(f.path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	defer func() { _ = in.Close() }()
	for r := bufio.NewReader(in); ; {
		line, err := r.ReadBytes('\n')
		if errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		f.size += int64(len(line))
		sum, body, _ := bytes.Cut(line[:len(line)-1], []byte(" "))
		var b batch
		if string(sum) != checksum(body) || json.Unmarshal(body, &b) != nil {
			b = batch{Damaged: true}
		}
		s.merge(&b)
		s.damaged = s.damaged || b.Damaged
	}
}

// oversized reports whether the file should be rewritten, given the size of the set.
func (f *file) oversized(live int) bool { return f.size > 2*max(int64(live), f.compacted)+fileSlack }

// lost reports whether the file was deleted or truncated, for example by logrotate.
func (f *file) lost() bool {
	info, err := f.fs.Stat(f.path())
	return f.size > 0 && errors.Is(err, fs.ErrNotExist) || err == nil && info.Size() < f.size
}

func (f *file) append(batches []batch) error {
	out, err := f.fs.OpenReadWrite(f.path(), "audit")
	if err != nil {
		return err
	}
	end, err := writeAndClose(out, f.size, batches)
	if err == nil && f.size == 0 {
		err = f.syncDir()
	}
	if err == nil {
		f.size = end
	}
	return err
}

// rewrite replaces the file. It does not take the last free space, without which the node's stores would fail.
func (f *file) rewrite(batches []batch) error {
	if u, err := f.fs.GetDiskUsage(f.dir); err == nil && int64(min(u.AvailBytes, 1<<62)) < 2*f.size {
		return errNoSpace
	}
	temp := f.path() + ".tmp"
	out, err := f.fs.Create(temp, "audit")
	if err != nil {
		return err
	}
	end, err := writeAndClose(out, 0, batches)
	if err == nil {
		err = f.fs.Rename(temp, f.path())
	}
	if err != nil {
		_ = f.fs.Remove(temp) // otherwise the next rewrite replaces it
		return err
	}
	f.size, f.compacted = end, end
	return f.syncDir()
}

func writeAndClose(out vfs.File, at int64, batches []batch) (end int64, err error) {
	defer func() { err = errors.Join(err, out.Close()) }()
	for i := range batches {
		body, err := json.Marshal(&batches[i])
		if err != nil {
			return 0, err
		}
		n, err := out.WriteAt(fmt.Appendf(nil, "%s %s\n", checksum(body), body), at)
		if err != nil {
			return 0, err
		}
		at += int64(n)
	}
	return at, out.Sync()
}

func (f *file) syncDir() error {
	dir, err := f.fs.OpenDir(f.dir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}
