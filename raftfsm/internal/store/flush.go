package store

import (
	"fmt"
	"time"
)

// Flush makes everything written so far durable. It gives up when the node dies.
func (s *StateDB) Flush() error { return s.FlushPaced(0, nil) }

// FlushPaced is Flush, but first waits until interval has passed since the last flush began, or until hurry is
// closed. Callers that wait at the same time share one flush.
func (s *StateDB) FlushPaced(interval time.Duration, hurry <-chan struct{}) error {
	if err := s.Enter(); err != nil {
		return err
	}
	defer s.Exit()
	s.mu.Lock()
	begun, pause := s.flushesBegun, interval-min(interval, time.Since(s.lastFlush))
	s.mu.Unlock()
	if pause > 0 {
		select {
		case <-time.After(pause):
		case <-hurry:
		}
	}
	s.flushing <- struct{}{}
	defer func() { <-s.flushing }()
	if s.flushesDone <= begun { // only a flush that began after this call has all the caller's writes
		if err := s.flush(); err != nil {
			return err
		}
	}
	if s.fst.IsDead() { // then it only seems to be durable
		return s.fst.refusal()
	}
	return nil
}

// flush runs one flush. The caller holds s.flushing.
func (s *StateDB) flush() error {
	s.mu.Lock()
	s.flushesBegun++
	s.lastFlush = time.Now()
	number := s.flushesBegun
	s.mu.Unlock()
	flushed, err := s.DB.AsyncFlush()
	if err != nil {
		return fmt.Errorf("flush state database: %w", err)
	}
	select {
	case <-flushed:
		s.flushesDone = number
	case <-s.fst.deadCh:
	}
	return nil
}
