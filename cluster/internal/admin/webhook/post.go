package webhook

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	mathrand "math/rand/v2"
	"net/http"
	"strconv"
	"time"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
)

const (
	// batchTime is how long events wait for others to fill their batch.
	batchTime = time.Second
	// requestTimeout bounds one attempt, with its answer.
	requestTimeout = 15 * time.Second
	// The pause between attempts doubles from firstPause to longestPause. Chance takes up to half of it away.
	firstPause, longestPause = time.Second, 30 * time.Second
	// longestRetryAfter caps the pause that a receiver can ask for, so that a wrong header cannot silence a webhook.
	longestRetryAfter = 15 * time.Minute
	// answerBytes of an answer are read, so that its connection can serve the next request.
	answerBytes = 64 << 10
)

var errTooLarge = errors.New("the receiver returned status 413")

// envelope is the body of a request.
type envelope struct {
	Type      string            `json:"type"`
	Timestamp time.Time         `json:"timestamp"`
	Cluster   string            `json:"cluster"`
	Node      string            `json:"node"`
	Data      []json.RawMessage `json:"data"`
}

// poster sends the queue of one receiver, a request at a time.
type poster struct {
	to        local.Webhook
	client    *http.Client
	node      string
	clusterID func() string
	queue     *queue
	met       *metrics
	lg        *zap.Logger
}

// run returns when the queue is closed and empty, or when ctx ends.
func (p *poster) run(ctx context.Context) {
	defer p.client.CloseIdleConnections()
	for {
		closed := p.awaitBatch()
		lost, batch := p.queue.take()
		if closed && len(batch) == 0 && lost == (loss{}) {
			return
		}
		if p.tell(ctx, lost) != nil || p.deliver(ctx, batch) != nil {
			p.lg.Warn("the node is stopping with undelivered webhook events",
				zap.String("event", "webhook.abandoned"))
			return
		}
	}
}

// awaitBatch returns when it is time for a request. It reports whether the queue was seen closed.
func (p *poster) awaitBatch() (closed bool) {
	due := time.After(batchTime)
	for !p.queue.hasBatch() {
		select {
		case <-p.queue.filled:
		case <-due:
			return false
		case <-p.queue.closed:
			return true
		}
	}
	return false
}

// tell posts the news of a loss, if there is one. It is a request of its own, which is never given up.
func (p *poster) tell(ctx context.Context, lost loss) error {
	var news []json.RawMessage
	add := func(missed any, reason string) {
		text, _ := json.Marshal(view.Event{ // never fails: these are texts and a number
			ID: "lost-" + rand.Text(), Type: view.EventLost, At: time.Now().UTC(), Node: p.node,
			Reason: reason, Data: map[string]any{"missed": missed},
		})
		news = append(news, text)
	}
	if lost.counted > 0 {
		add(lost.counted, "the events were dropped from the node's buffer before the receiver accepted them")
	}
	if lost.uncounted {
		add(nil, "this node skipped cluster events, which other nodes also deliver")
	}
	if news == nil {
		return nil
	}
	return p.insist(ctx, news, nil)
}

// deliver posts a batch. It halves one that is too large for the receiver, which would else block the queue
// for ever.
func (p *poster) deliver(ctx context.Context, batch []json.RawMessage) error {
	if len(batch) == 0 {
		return nil
	}
	switch err := p.insist(ctx, batch, errTooLarge); {
	case err == nil:
		p.met.delivered.Add(float64(len(batch)))
	case !errors.Is(err, errTooLarge):
		return err
	case len(batch) == 1:
		p.queue.lose(1)
	default:
		return errors.Join(p.deliver(ctx, batch[:len(batch)/2]), p.deliver(ctx, batch[len(batch)/2:]))
	}
	return nil
}

// insist repeats one message until the receiver takes it, an attempt fails with final, or ctx ends.
func (p *poster) insist(ctx context.Context, events []json.RawMessage, final error) error {
	id := "msg_" + rand.Text()
	body, err := json.Marshal(envelope{"events", time.Now().UTC(), p.clusterID(), p.node, events})
	if err != nil {
		return err
	}
	closing := p.queue.closed
	for pause := firstPause; ; pause = min(2*pause, longestPause) {
		asked, err := p.post(ctx, id, body)
		if err == nil {
			if pause > firstPause {
				p.lg.Info("webhook delivery recovered", zap.String("event", "webhook.recovered"))
			}
			return nil
		}
		p.met.failures.Inc()
		if errors.Is(err, final) || ctx.Err() != nil {
			return err
		}
		p.lg.Warn("webhook delivery failed, events are queued for retry",
			zap.String("event", "webhook.failed"), zap.Error(err))
		select {
		case <-time.After(max(asked, pause-mathrand.N(pause/2))):
		case <-closing: // the pause may outlast the node
			closing = nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// post makes one attempt. With an error it returns the pause that the receiver asks for, if any.
func (p *poster) post(ctx context.Context, id string, body []byte) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, p.to.URL, bytes.NewReader(body))
	if err != nil {
		return 0, err
	}
	req.Header.Set("Content-Type", "application/json")
	sign(req.Header, p.to.Secrets, id, time.Now(), body)
	resp, err := p.client.Do(req)
	if err != nil {
		return 0, errors.Unwrap(err) // without the URL, whose query may hold a secret
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, answerBytes) // the body does not count
	switch {
	case resp.StatusCode == http.StatusRequestEntityTooLarge:
		return retryAfter(resp.Header), errTooLarge
	case resp.StatusCode/100 != 2:
		return retryAfter(resp.Header), fmt.Errorf("the receiver returned status %d", resp.StatusCode)
	}
	return 0, nil
}

// retryAfter reads the header Retry-After, in seconds or as a date (RFC 9110, section 10.2.3). It returns 0 if
// the header is absent or invalid.
func retryAfter(h http.Header) time.Duration {
	value := h.Get("Retry-After")
	if seconds, err := strconv.ParseUint(value, 10, 32); err == nil || errors.Is(err, strconv.ErrRange) {
		return min(time.Duration(seconds)*time.Second, longestRetryAfter)
	}
	if at, err := http.ParseTime(value); err == nil {
		return min(max(time.Until(at), 0), longestRetryAfter)
	}
	return 0
}
