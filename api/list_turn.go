package api

import (
	"context"
	"net/http"
)

// ListAdmitter limits the CPU time of lists. If Options.Node implements it, the server encodes each page in a turn,
// because that can cost more than reading it.
type ListAdmitter interface {
	// ListTurn waits for a turn, which lasts until the one call of done.
	ListTurn(ctx context.Context) (done func(), err error)
}

// awaitTurn takes the turn in which the response is encoded.
func (s *Server) awaitTurn(ctx context.Context, ex *exchange) (err error) {
	if n, ok := s.opt.Node.(ListAdmitter); ok {
		ex.turnDone, err = n.ListTurn(ctx)
	}
	return err
}

func (ex *exchange) endTurn() {
	if ex.turnDone != nil {
		ex.turnDone()
		ex.turnDone = nil
	}
}

// turnWriter ends the turn before it writes the body, so that a slow client delays no other list.
type turnWriter struct {
	http.ResponseWriter
	ex *exchange
}

func (w turnWriter) Write(b []byte) (int, error) {
	w.ex.endTurn()
	return w.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController flush.
func (w turnWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
