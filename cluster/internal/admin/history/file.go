package history

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

// The file has one record per line: its CRC-32 in hexadecimal, a space and JSON. It begins with a snapshot of
// the archive, and continues with the samples that were added since. It is never fsynced.
const (
	fileDir  = "charts"
	fileName = "samples"
	// maxLine bounds a record. A longer line is damage.
	maxLine = 64 << 10
	// minAppended is how many bytes may follow even a small snapshot. After a larger one, as many may follow
	// as it has itself. The file is then rewritten.
	minAppended = 1 << 20
)

// The kinds of records. A reader ignores kinds that it does not know.
const (
	kindAdd    = "add"    // a new sample of a node
	kindCursor = "cursor" // only the time of the sample is set
	kindTotal  = "total"
	kindHour   = "hour"
	kindDay    = "day"
)

type record struct {
	Kind   string  `json:"kind"`
	Node   string  `json:"node,omitempty"`
	Sample *sample `json:"sample"`
}

func checksum(body []byte) []byte { return fmt.Appendf(nil, "%08x", crc32.ChecksumIEEE(body)) }

// writeRecords returns how many bytes it has written.
func writeRecords(to io.Writer, records []record) (size int, err error) {
	w := bufio.NewWriterSize(to, maxLine)
	for _, rec := range records {
		body, err := json.Marshal(rec)
		if err != nil {
			return size, err
		}
		n, err := fmt.Fprintf(w, "%s %s\n", checksum(body), body)
		if size += n; err != nil {
			return size, err
		}
	}
	return size, w.Flush()
}

// snapshot returns the records that rebuild the archive. They share its samples. The cursors come first, so
// that a truncated file never has samples without them.
func (a *archive) snapshot() (records []record) {
	for node, at := range a.cursors {
		records = append(records, record{kindCursor, node, &sample{AtMS: at}})
	}
	add := func(kind, node string, e *series) {
		for _, s := range e.slots {
			records = append(records, record{kind, node, s})
		}
	}
	add(kindTotal, "", &a.total)
	for node, c := range a.copies {
		add(kindHour, node, &c.hour)
		add(kindDay, node, &c.day)
	}
	return records
}

// restore reads a file into an archive that is not in use yet, and returns the number of damaged lines.
func (a *archive) restore(from io.Reader) (damaged int, err error) {
	r := bufio.NewReaderSize(from, maxLine)
	for err == nil || errors.Is(err, bufio.ErrBufferFull) {
		var line []byte
		if line, err = r.ReadSlice('\n'); len(line) > 0 && !a.restoreLine(line) {
			damaged++
		}
	}
	if damaged > 0 {
		for _, s := range a.total.slots {
			a.floorMS = max(a.floorMS, s.AtMS)
		}
	}
	if errors.Is(err, io.EOF) {
		return damaged, nil
	}
	return damaged, err
}

func (a *archive) restoreLine(line []byte) bool {
	var rec record
	crc, body, _ := bytes.Cut(bytes.TrimSuffix(line, []byte("\n")), []byte(" "))
	if !bytes.Equal(crc, checksum(body)) || json.Unmarshal(body, &rec) != nil || rec.Sample == nil {
		return false
	}
	switch s := rec.Sample; rec.Kind {
	case kindAdd:
		a.add(rec.Node, s)
	case kindCursor:
		a.cursors[rec.Node] = s.AtMS
	case kindTotal:
		*a.total.slot(s.AtMS) = *s
	case kindHour:
		if c := a.copyOf(rec.Node, s.AtMS); c != nil {
			*c.hour.slot(s.AtMS) = *s
		}
	case kindDay:
		if c := a.copyOf(rec.Node, s.AtMS); c != nil {
			*c.day.slot(s.AtMS) = *s
		}
	}
	return true
}

// archiveFile keeps an archive in the data directory. Its errors are logged, and never stop the node.
type archiveFile struct {
	node    *local.Node
	out     io.WriteCloser // nil until the first snapshot, and after an error
	room    int            // bytes that may still be appended
	failing bool
}

func (f *archiveFile) path(name string) string {
	return f.node.FS().PathJoin(f.node.Cfg.DataDir, fileDir, name)
}

func (f *archiveFile) load(a *archive) {
	in, err := f.node.FS().Open(f.path(fileName))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	damaged := 0
	if err == nil {
		damaged, err = a.restore(in)
		_ = in.Close()
	}
	if damaged > 0 || err != nil {
		f.node.Log.Warn("skipped damaged samples of the dashboard's charts",
			zap.String("file", f.path(fileName)), zap.Int("lines", damaged), zap.Error(err))
	}
}

// save writes the records that were just added to the archive, or all of the archive.
func (f *archiveFile) save(a *archive, added []record) {
	var err error
	if f.out == nil || f.room <= 0 {
		err = f.rewrite(a)
	} else {
		var n int
		n, err = writeRecords(f.out, added)
		f.room -= n
	}
	if err != nil {
		f.close()
		if !f.failing {
			f.node.Log.Warn("cannot save the samples of the dashboard's charts; they stay in memory",
				zap.String("file", f.path(fileName)), zap.Error(err))
		}
	}
	f.failing = err != nil
}

func (f *archiveFile) rewrite(a *archive) error {
	f.close()
	disk, temp := f.node.FS(), f.path(fileName+".tmp")
	if err := disk.MkdirAll(f.path(""), 0o750); err != nil {
		return err
	}
	out, err := disk.Create(temp, "charts")
	if err != nil {
		return err
	}
	f.out = out
	size, err := writeRecords(out, a.snapshot())
	if err == nil {
		err = disk.Rename(temp, f.path(fileName))
	}
	if err != nil {
		_ = disk.Remove(temp) // the disk may be full
	}
	f.room = max(size, minAppended)
	return err
}

func (f *archiveFile) close() {
	if f.out != nil {
		_ = f.out.Close() // every write has reported its own error
		f.out = nil
	}
}
