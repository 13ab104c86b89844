package api

import "net/http"

// endTurn ends the turn of a list, if the request has one. See ListAdmitter.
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
	if pool := w.ex.memory.Encoded(); pool != nil {
		return (&hurriedWriter{w.ResponseWriter, pool}).Write(b)
	}
	return w.ResponseWriter.Write(b)
}

// Unwrap lets http.ResponseController flush.
func (w turnWriter) Unwrap() http.ResponseWriter { return w.ResponseWriter }
