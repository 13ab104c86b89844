package partial

import (
	"cmp"
	"context"
	"encoding/hex"
	"fmt"
	"io"
	"time"

	"github.com/flotilla-mqtt/flotilla/raftfsm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
)

// Archive is a verified backup that can be read in any order.
type Archive struct {
	*raftfsm.Backup
	spool    *spool
	sections map[uint32]*section
	roster   roster.Roster
	// keys has the names of the API keys by the ID of their tenant.
	keys map[string][]string
}

// Read reads a backup once, to its end. The caller closes the Archive.
func Read(src io.Reader) (*Archive, error) {
	file, err := openSpool()
	if err != nil {
		return nil, err
	}
	a := &Archive{spool: file, sections: map[uint32]*section{}, keys: map[string][]string{}}
	var access roster.Loader
	a.Backup, err = raftfsm.ScanBackup(src, func(group uint32, k, v []byte) error {
		if group == 0 {
			a.noteKey(k, v)
			return access.Add(k, v)
		}
		if !state.IsMeta(k) && !state.Restorable(k) {
			return nil
		}
		return a.section(group).add(k, v)
	})
	for _, s := range a.sections {
		err = cmp.Or(err, s.flush())
	}
	if err == nil {
		a.roster, err = access.Roster()
	}
	if err != nil {
		a.Close()
		return nil, err
	}
	return a, nil
}

// Close deletes the temporary file.
func (a *Archive) Close() { a.spool.close() }

func (a *Archive) section(group uint32) *section {
	if a.sections[group] == nil {
		a.sections[group] = &section{spool: a.spool}
	}
	return a.sections[group]
}

// noteKey remembers a record of the control group if it is the API key of a tenant.
func (a *Archive) noteKey(k, v []byte) {
	encoded, _ := state.ControlRestore(k, v)
	commands := command.Commands(encoded)
	var c command.Command
	var put command.PutAPIKey
	if ok, _ := commands.Next(&c); ok && c.Kind == command.KindPutAPIKey && put.Decode(c.Payload) == nil {
		if id := command.TenantOfScopes(put.Key.Scopes); id != "" {
			a.keys[id] = append(a.keys[id], put.Key.Name)
		}
	}
}

// shard is a shard as the backup has it.
type shard struct {
	*state.Shard
	// clock is its clock during the backup. ahead turns a unix time in ms into its message time, as if it had kept running.
	clock, ahead int64
}

// eachShard loads one shard after the other, so that only one is in memory.
func (a *Archive) eachShard(ctx context.Context, visit func(*shard) error) error {
	for _, g := range a.Header.Groups {
		if g.Group == 0 {
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		s := &shard{Shard: state.NewShard(g.Group, state.Options{})}
		if err := s.Load(a.section(g.Group)); err != nil {
			return fmt.Errorf("shard %d of the backup: %w", g.Group, err)
		}
		if digest := s.ContentDigest(); hex.EncodeToString(digest[:]) != g.Content {
			return fmt.Errorf("shard %d of the backup does not match its digest: %w", g.Group, raftfsm.ErrCorrupt)
		}
		last, messageTime, _ := s.Times()
		s.clock = max(last, g.ClockMS)
		s.ahead = messageTime + s.clock - last - cmp.Or(a.Header.MedianDateMS, max(a.Header.CreatedAt.UnixMilli(), g.ClockMS))
		if err := visit(s); err != nil {
			return err
		}
	}
	return nil
}

// until returns the ms that remain until a message time, or 0. Messages have aged by the time since the backup.
func (s *shard) until(at int64, now time.Time) int64 { return max(0, at-s.ahead-now.UnixMilli()) }
