package resource

import (
	"errors"
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestUploadGivesWayOnlyIfItIsSlowAndOthersWait(t *testing.T) {
	for name, c := range map[string]struct {
		perSecond int
		contended bool
		want      error
	}{
		"slow and alone":     {1, false, nil},
		"fast and contended": {uploadRate, true, nil},
		"slow and contended": {uploadRate / 4, true, ErrSlowUpload},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := &Pool{Limit: 1}
			p.Add(1)
			defer p.Release(1)
			if c.contended {
				go func() { _ = p.Acquire(t.Context(), 1) }()
			}
			r, w := io.Pipe()
			sent := make(chan struct{})
			go func() {
				defer close(sent)
				for range 20 {
					time.Sleep(time.Second)
					_, _ = w.Write(make([]byte, c.perSecond)) // fails after an interrupt
				}
				_ = w.Close()
			}()
			u := p.Upload(r, func() { _ = r.Close() })
			_, err := io.Copy(io.Discard, u)
			if stopped := u.Stop(); !errors.Is(err, c.want) || !errors.Is(stopped, c.want) {
				t.Errorf("%s: got %v and %v, want %v", name, err, stopped, c.want)
			}
			<-sent
		})
	}
}
