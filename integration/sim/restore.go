package sim

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/integration/checker"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
)

// runRestore takes a backup under load, loses the cluster, and restores the backup into a new cluster in dir.
// The clients resume their sessions there under faults. It returns the world that has the whole history.
func (w *World) runRestore(dir string) *World {
	l := w.emptyWorkload()
	backup, err := l.runUntilLost()
	w.Close(false)
	if err != nil {
		w.Failf("there is no backup: %v", err)
		return w
	}
	opt := w.opt
	opt.Dir = dir
	next := NewWorld(w.tb, opt)
	next.rec, next.hist, next.failures = w.rec, w.hist, w.failures
	begin := w.hist.now()
	if err := errors.Join(next.form(), next.restore(backup), next.WaitReady()); err != nil {
		next.Failf("I27: the backup is not restored: %v", err)
		next.Close(false)
		return next
	}
	w.rec.Add(checker.Event{Kind: checker.Restore, T: begin, End: w.hist.now(), WrongClock: w.skewed.Load()})
	if next.streams = w.streams; next.streams != nil {
		next.recordJumps()
		next.streams.Resume(w.tb.Context(), next.streamCluster())
	}

	resumed := next.emptyWorkload()
	resumed.pubs, resumed.subs, resumed.retained = l.pubs, l.subs, l.retained
	for _, p := range l.pubs {
		// Nothing is in flight, so the client may count its packet IDs from 1 again, as a restarted one does.
		p.session = mqttc.NewSession()
		next.adopt(p.client)
	}
	for _, s := range l.subs {
		next.adopt(s.client)
	}
	resumed.addBackends(l.backends)
	resumed.Start()
	time.Sleep(time.Second)
	next.disturb(time.Now().Add(opt.mix.duration))
	next.finish(resumed)
	return next
}

// runUntilLost runs persistent clients, takes a backup meanwhile, and lets them complete their messages.
func (l *Workload) runUntilLost() ([]byte, error) {
	w := l.w
	if err := w.form(); err != nil {
		return nil, err
	}
	if w.opt.mix.fullStop {
		l.retainLasting("expiry/old")
		time.Sleep(time.Second)
		if err := w.stopForAWhile(); err != nil {
			return nil, err
		}
	}
	for i, qos := range []byte{1, 2, 2, 2} {
		name := fmt.Sprintf("p%d-%d", qos, i)
		l.pubs = append(l.pubs, w.newPublisher(name, topicName("q", qos, name), qos, 100*time.Millisecond))
		for _, m := range w.nodes { // a slow uplink keeps QoS 2 handshakes open during the backup
			w.Hub.SetDelay("host-"+name, m.id, time.Duration(i)*30*time.Millisecond, linkDelay)
		}
	}
	l.subs = append(w.newFleet(), w.newSubscriber("s-all", "q/#", 2), w.newSubscriber("m-1", crewFilter, 2))
	addExpiry(l)
	l.addBackends(w.newBackends())
	operator := w.newClient("operator")
	if w.startStreams(); w.streams != nil {
		time.Sleep(2 * time.Second) // so that the backup has cursors and dead letters
	}
	l.Start()
	defer l.Finish()
	if w.streams != nil {
		defer w.streams.Stop()
	}
	operator.pause(nil, 500*time.Millisecond, 2*time.Second)
	var b bytes.Buffer
	begin := w.hist.now()
	err := w.running(w.nodes[0]).Backup(w.tb.Context(), &b, func(view.BackupInfo) error { return nil })
	w.rec.Add(checker.Event{Kind: checker.Backup, T: begin, End: w.hist.now()})
	operator.pause(nil, 0, time.Second)
	return b.Bytes(), err
}

// restore asks one node after the other until a restore has ended well.
func (w *World) restore(backup []byte) error {
	asked := 0
	return w.until(readyLimit, func() error {
		n := w.running(w.nodes[asked%len(w.nodes)])
		if n == nil {
			asked++
			return errDead
		}
		for _, op := range n.Operations() {
			switch {
			case op.Kind != "restore":
			case op.State == "running":
				return fmt.Errorf("it is under way: %s", op.Progress)
			case op.State == "done":
				return nil
			}
		}
		asked++
		ctx, cancel := context.WithTimeout(context.Background(), askLimit)
		defer cancel()
		_, err := n.Restore(ctx, bytes.NewReader(backup), int64(len(backup)))
		w.opt.Log.Info(fmt.Sprintf("OPERATOR restores on %s: %v", n.ID(), err))
		return errors.Join(errors.New("it has only begun"), err)
	})
}
