package mosquittodb

import (
	"bufio"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const (
	magic = "\x00\xb5\x00mosquitto db"
	// maxRecord fits the largest MQTT packet and the names of its publisher.
	maxRecord = 257 << 20
	// maxEntries is the limit of view.ImportEntry.Number.
	maxEntries = 1 << 24
)

// File is the index of a valid file.
type File struct {
	// Hash is the SHA-256 of the content.
	Hash string
	// AtShutdown is false if Mosquitto kept running after it saved the file.
	AtShutdown bool
	// Unreferenced counts the messages that are neither retained nor in a saved session.
	Unreferenced int
	// Gap says why the file looks as if it was cut between two records, or is empty.
	Gap string

	r        io.ReaderAt
	messages map[uint64]location
	sessions []*session
	retained []uint64
}

// location is where the record of a message is.
type location struct {
	offset int64
	size   uint32
	// lacksRetained means that the message was published with the Retain flag, but is not retained.
	lacksRetained bool
	referenced    bool // or needs no reference
}

type session struct {
	clientID, username string
	expiresAt          int64 // in Unix seconds, or 0
	expiryS            uint32
	subs               []view.NewSubscription
	queue              []queued
	bytes              uint64 // of the records of the queued messages
}

// queued is an entry of a session's queue.
type queued struct {
	message         uint64
	subscriptionID  uint32
	packetID        uint16
	qos, state      byte
	retain, inbound bool
}

// Open validates a whole file, which must not change afterwards.
func Open(ctx context.Context, r io.ReaderAt, size int64) (*File, error) {
	hash := sha256.New()
	in := bufio.NewReaderSize(io.TeeReader(io.NewSectionReader(r, 0, size), hash), 64<<10)
	head := make([]byte, min(size, int64(len(magic)+8)))
	if _, err := io.ReadFull(in, head); err != nil {
		return nil, err
	}
	format, err := formatOf(head)
	if err != nil {
		return nil, err
	}
	p := parser{File: &File{r: r, messages: map[uint64]location{}}, format: format, byID: map[string]*session{}}
	if err := p.readRecords(ctx, in, int64(len(head)), size); err != nil {
		return nil, err
	}
	if n := p.Entries(); n > maxEntries {
		return nil, fmt.Errorf("it has %d sessions and retained messages, and an import takes at most %d", n, maxEntries)
	}
	p.Hash = hex.EncodeToString(hash.Sum(nil))
	return p.File, p.findGaps()
}

// Entries returns the number of sessions and retained messages.
func (f *File) Entries() int { return len(f.sessions) + len(f.retained) }

func formatOf(head []byte) (uint32, error) {
	switch {
	case strings.HasPrefix(string(head), "SQLite format"):
		return 0, fmt.Errorf("%w: it is an SQLite database, and only the file of \"persistence true\" can be imported", ErrForeign)
	case !strings.HasPrefix(magic, string(head[:min(len(head), len(magic))])):
		return 0, ErrForeign
	case len(head) < len(magic)+8:
		return 0, fmt.Errorf("%w: it has only %d bytes", ErrTruncated, len(head))
	}
	format := binary.BigEndian.Uint32(head[len(magic)+4:])
	if format != 5 && format != 6 {
		return 0, fmt.Errorf("%w: it has format %d, and those versions write 5 or 6", ErrForeign, format)
	}
	return format, nil
}

func (p *parser) readRecords(ctx context.Context, in io.Reader, at, size int64) error {
	var head [8]byte
	var body []byte
	for first := true; first || at < size; first = false {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if size-at < int64(len(head)) {
			return fmt.Errorf("%w: the record at byte %d is incomplete", ErrTruncated, at)
		}
		if _, err := io.ReadFull(in, head[:]); err != nil {
			return err
		}
		kind, loc := binary.BigEndian.Uint32(head[:]), location{offset: at + int64(len(head)), size: binary.BigEndian.Uint32(head[4:])}
		switch {
		case kind < recordHeader || kind > recordSession || first != (kind == recordHeader) || loc.size > maxRecord:
			return fmt.Errorf("%w: unexpected record of type %d and length %d at byte %d", ErrDamaged, kind, loc.size, at)
		case int64(loc.size) > size-loc.offset:
			return fmt.Errorf("%w: the record at byte %d has only %d of its %d bytes", ErrTruncated, at, size-loc.offset, loc.size)
		}
		body = slices.Grow(body[:0], int(loc.size))[:loc.size]
		if _, err := io.ReadFull(in, body); err != nil {
			return err
		}
		if problem := p.record(kind, body, loc); problem != "" {
			return fmt.Errorf("%w: the record at byte %d has %s", ErrDamaged, at, problem)
		}
		at = loc.offset + int64(loc.size)
	}
	return nil
}

// findGaps looks for the traces of missing records. They prove nothing: a message may have waited for a session that
// Mosquitto does not save, or its topic may have been cleared since.
func (p *parser) findGaps() error {
	lacking, settled := map[string]bool{}, slices.Clone(p.retained)
	for id, loc := range p.messages {
		if !loc.referenced {
			p.Unreferenced++
		}
		if !loc.lacksRetained {
			continue
		}
		switch m, err := p.read(loc); {
		case err != nil:
			return err
		case len(m.Payload) == 0 || m.expiresAt != 0 && m.expiresAt <= time.Now().Unix():
			settled = append(settled, id)
		default:
			lacking[m.Topic] = true
		}
	}
	for _, id := range settled {
		if loc, ok := p.messages[id]; ok && len(lacking) > 0 {
			m, err := p.read(loc)
			if err != nil {
				return err
			}
			delete(lacking, m.Topic)
		}
	}
	if len(lacking) > 0 {
		p.Gap = fmt.Sprintf("%d topics, such as %.200q, have had a retained message but have none now", len(lacking), slices.Min(slices.Collect(maps.Keys(lacking))))
	} else if (p.Unreferenced > 0 || p.hasOutgoing) && !p.hasSubscriptions && len(p.retained) == 0 {
		p.Gap = "it has queued messages, but no subscriptions"
	}
	return nil
}

func (f *File) read(loc location) (message, error) {
	body := make([]byte, loc.size)
	if n, err := f.r.ReadAt(body, loc.offset); n < len(body) {
		return message{}, fmt.Errorf("read the message at byte %d: %w", loc.offset, err)
	}
	d := fields{b: body}
	m := d.message()
	if d.problem != "" {
		return m, fmt.Errorf("%w: the message at byte %d has changed", ErrDamaged, loc.offset)
	}
	return m, nil
}
