package main

import (
	"bytes"
	"net"
	"sync"
	"time"
)

// chunksInFlight bounds the reads that wait in one direction of a connection. Beyond it the sender gets
// backpressure.
const chunksInFlight = 1024

// forward connects each client of l to target, until l fails.
func forward(l net.Listener, target string, delay time.Duration) error {
	for {
		client, err := l.Accept()
		if err != nil {
			return err
		}
		go func() {
			defer func() { _ = client.Close() }()
			server, err := net.Dial("tcp", target)
			if err != nil {
				return // the client sees its connection close
			}
			var both sync.WaitGroup
			both.Go(func() { copyLate(server, client, delay) })
			both.Go(func() { copyLate(client, server, delay) })
			both.Wait()
		}()
	}
}

// copyLate writes to dst what it has read from src delay earlier. It closes dst after the last byte.
func copyLate(dst, src net.Conn, delay time.Duration) {
	type chunk struct {
		data []byte
		due  time.Time
	}
	chunks := make(chan chunk, chunksInFlight)
	go func() {
		defer close(chunks)
		buf := make([]byte, 64<<10)
		for {
			n, err := src.Read(buf)
			if n > 0 {
				chunks <- chunk{bytes.Clone(buf[:n]), time.Now().Add(delay)}
			}
			if err != nil {
				return
			}
		}
	}()
	for c := range chunks {
		sleepUntil(c.due)
		if _, err := dst.Write(c.data); err != nil {
			_ = src.Close() // ends the reader, and so this loop
		}
	}
	_ = dst.Close()
}
