package access

import (
	"context"
	"maps"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/ask"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/placement"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/session/auth/guess"
)

// Nodes tell each other which passwords were right, so that the clients of a lost node cost no hashes.
//
// The question is a cursor: its run and its place. The answer is the next cursor, and the proofs as one string
// of bytes. Later versions may add fields to both.

const (
	// proofPause lies between the questions to two nodes. So the cost for a node does not grow with the cluster.
	proofPause = time.Second
	// proofPage bounds the proofs of one answer.
	proofPage = 1024
	proofSize = len(guess.Proof{})
)

// collectProofs asks the other nodes that are up, one after the other.
func (k *Keeper) collectProofs() {
	cursors, last := map[string]guess.Cursor{}, k.node.NodeID
	for local.Sleep(k.node.Ctx, proofPause) == nil {
		others := slices.DeleteFunc(placement.AllUp(k.host.View()), func(id string) bool { return id == k.node.NodeID })
		maps.DeleteFunc(cursors, func(id string, _ guess.Cursor) bool { return !slices.Contains(others, id) })
		if len(others) == 0 {
			continue
		}
		slices.Sort(others)
		at, found := slices.BinarySearch(others, last)
		if found {
			at++
		}
		last = others[at%len(others)]
		cursors[last] = k.collectFrom(last, cursors[last])
	}
}

// collectFrom takes the new proofs of a node, and returns how far it has come. A failure only costs hashes.
func (k *Keeper) collectFrom(node string, at guess.Cursor) guess.Cursor {
	ctx, cancel := context.WithTimeout(k.node.Ctx, ask.Brief)
	defer cancel()
	for {
		answer, err := k.host.Ask(ctx, node, wire.AskProofs, appendCursor(nil, at))
		var page []guess.Proof
		var next guess.Cursor
		if err == nil {
			page, next, err = decodeProofs(answer)
		}
		if err != nil {
			k.node.Log.Debug("could not fetch the verified-password cache of a peer", zap.String("peer", node), zap.Error(err))
			return at
		}
		k.guard.Believe(page)
		if at = next; len(page) < proofPage {
			return at
		}
	}
}

func (k *Keeper) answerProofs(_ context.Context, d *wire.Dec) ([]byte, error) {
	from := decodeCursor(d)
	if err := d.Err(); err != nil {
		return nil, err
	}
	if k.guard == nil {
		return encodeProofs(nil, guess.Cursor{}), nil
	}
	return encodeProofs(k.guard.Proofs(from, proofPage)), nil
}

func appendCursor(b []byte, c guess.Cursor) []byte { return wire.Uint(wire.Uint(b, c.Run), c.Next) }

func decodeCursor(d *wire.Dec) guess.Cursor { return guess.Cursor{Run: d.Uint(), Next: d.Uint()} }

func encodeProofs(page []guess.Proof, next guess.Cursor) []byte {
	all := make([]byte, 0, len(page)*proofSize)
	for _, p := range page {
		all = append(all, p[:]...)
	}
	return wire.Bytes(appendCursor(nil, next), all)
}

func decodeProofs(answer []byte) (page []guess.Proof, next guess.Cursor, err error) {
	d := &wire.Dec{B: answer}
	next, all := decodeCursor(d), d.Bytes()
	if d.Err() != nil || len(all)%proofSize != 0 {
		return nil, guess.Cursor{}, wire.ErrMalformed
	}
	for p := range slices.Chunk(all, proofSize) {
		page = append(page, guess.Proof(p))
	}
	return page, next, nil
}
