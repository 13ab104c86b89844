package reconnect

import (
	"context"
	"encoding/gob"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/bench/loadconn"
)

// processesFor returns how many processes are needed if each may open limit descriptors.
func processesFor(devices, workers, limit int) int {
	each := max(limit-workers-loadconn.SpareDescriptors, loadconn.SpareDescriptors)
	return (devices + each - 1) / each
}

// assignment is the first message to a child. Each later one is an interval, which it answers with a sample.
type assignment struct {
	Config Config
	Index  int
	Start  time.Time
}

// Serve runs one group of devices in a child process. It returns when the parent closes in or exits.
func Serve(ctx context.Context, in io.Reader, out io.Writer) error {
	dec, enc := gob.NewDecoder(in), gob.NewEncoder(out)
	var a assignment
	if err := dec.Decode(&a); err != nil {
		return fmt.Errorf("read the assignment: %w", err)
	}
	s, err := newScenario(a.Config)
	if err != nil {
		return err
	}
	g := startGroup(ctx, s, a.Index, a.Start)
	defer g.stop()
	for {
		var interval time.Duration
		if err := dec.Decode(&interval); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		observed, _ := g.poll(interval) // Polling a local group cannot fail.
		if err := enc.Encode(observed); err != nil {
			return err
		}
	}
}

type child struct {
	cmd *exec.Cmd
	in  io.Closer
	enc *gob.Encoder
	dec *gob.Decoder
}

func startChild(cmd *exec.Cmd, a assignment) (*child, error) {
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	out, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	c := &child{cmd: cmd, in: in, enc: gob.NewEncoder(in), dec: gob.NewDecoder(out)}
	if err := c.enc.Encode(a); err != nil {
		c.stop()
		return nil, err
	}
	return c, nil
}

func (c *child) poll(interval time.Duration) (s sample, err error) {
	if err = c.enc.Encode(interval); err == nil {
		err = c.dec.Decode(&s)
	}
	if err != nil {
		return s, fmt.Errorf("child process %d: %w", c.cmd.Process.Pid, err)
	}
	return s, nil
}

// stop ignores the exit status, because poll has reported any failure that affects the results.
func (c *child) stop() {
	_ = c.in.Close()
	_ = c.cmd.Wait()
}
