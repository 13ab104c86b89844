package session

import (
	"bytes"
	"io"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/flotilla-mqtt/flotilla/internal/lib/authorizer"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

const (
	// maxParallel bounds the concurrent requests of a connection's reader, and those of its recheck.
	maxParallel = 16
	// maxWorkers bounds the requests that all readers of a node make in addition to their first.
	maxWorkers = 32
	// packetsAhead is how many buffered packets a reader searches for further topics.
	packetsAhead = 64
)

// inParallel calls request with the numbers below n, until it returns false. The caller takes part, and each further
// goroutine needs one of the slots, so a busy node makes a connection's requests one by one.
func (p *permits) inParallel(slots chan struct{}, n int, request func(i int) bool) {
	var next atomic.Int64
	step := func() bool {
		i := int(next.Add(1)) - 1
		if i < n && !request(i) {
			next.Store(int64(n))
		}
		return int(next.Load()) < n
	}
	var wg sync.WaitGroup
	defer wg.Wait()
	for running := 1; ; {
		if running < min(maxParallel, n) {
			select {
			case slots <- struct{}{}:
				running++
				wg.Go(func() {
					defer func() { <-slots }()
					defer p.conn.deps.guard("authorizer")
					for step() {
					}
				})
				continue
			default:
			}
		}
		if !step() {
			return
		}
	}
}

// prefetch fills the cache for the reader, which then decides in the order of its packets. It returns no answers,
// because an operator may clear one while another request is still in flight.
func (p *permits) prefetch(questions []authorizer.Question) {
	if len(questions) > 1 {
		p.inParallel(p.srv.load.workers, len(questions), func(i int) bool {
			return p.view.Ask(p.conn.life.ctx, questions[i]).Err == nil
		})
	}
}

// needsRequest reports whether neither a rule nor a cached answer decides a question.
func (p *permits) needsRequest(q authorizer.Question) bool {
	topic := []byte(q.Topic)
	return p.srv.rights.Load().delegates(&p.conn.params.ident, q.Publish, topic) &&
		p.view.Cached(q.Publish, topic, q.QoS, q.Retain) == authorizer.Unknown
}

// prefetchFilters precedes the decisions about the filters of SUBSCRIBE packets. p may be nil.
func (p *permits) prefetchFilters(packets []*mqtt.Subscribe) {
	if p == nil {
		return
	}
	var questions []authorizer.Question
	seen := map[authorizer.Question]bool{}
	for _, packet := range packets {
		for _, f := range packet.Filters {
			filter, valid := p.conn.params.storedFilter(f.Filter)
			if !valid || router.UnsupportedFilter(filter) != nil || len(questions) >= p.conn.params.lim.MaxSubscriptions {
				continue
			}
			subject, _ := router.ACLSubject(filter)
			if q := (authorizer.Question{Topic: subject, QoS: f.QoS}); !seen[q] && p.needsRequest(q) {
				seen[q], questions = true, append(questions, q)
			}
		}
	}
	if len(questions) > 1 {
		p.blockReader(func() bool {
			p.prefetch(questions)
			return true
		})
	}
}

// publishesAhead returns first, and the questions of the publishes that are buffered after it. It runs on the reader.
func (p *permits) publishesAhead(first authorizer.Question) []authorizer.Question {
	rd, lim, questions := &p.conn.reader, p.conn.params.lim, []authorizer.Question{first}
	if !rd.hasInput() {
		return questions
	}
	early := rd.early[min(rd.codec.Unspooled(), len(rd.early)):]
	ahead := mqtt.NewReader(io.MultiReader(bytes.NewReader(rd.codec.Unread()), bytes.NewReader(early)), mqtt.Limits{})
	ahead.SetVersion(p.conn.params.version)
	for n := 0; n < packetsAhead && len(questions) < maxParallel; n++ {
		packet, err := ahead.Next()
		if err != nil {
			break
		}
		pub, ok := packet.(*mqtt.Publish)
		if !ok {
			continue
		}
		topic, err := router.PublishTarget(pub.Topic)
		if err != nil || router.CheckTopic(topic, lim.MaxTopicBytes, lim.MaxTopicLevels) != nil {
			continue
		}
		q := authorizer.Question{Publish: true, Topic: string(topic), QoS: pub.QoS, Retain: pub.Retain}
		if !slices.Contains(questions, q) && p.needsRequest(q) {
			questions = append(questions, q)
		}
	}
	return questions
}

// wantPageLocked adds the next topics of a stream's page to the one that a message waits for. p may be nil.
func (p *permits) wantPageLocked(filter string, page []Delivery) {
	if p == nil || len(p.wanted) != 1 {
		return
	}
	for i := 0; i < len(page) && len(p.wanted) < maxParallel; i++ {
		topic := page[i].Msg.Topic
		if filter != "" && !router.Matches(filter, topic) {
			continue
		}
		if q := (authorizer.Question{Topic: string(topic)}); !slices.Contains(p.wanted, q) && p.needsRequest(q) {
			p.wanted = append(p.wanted, q)
		}
	}
}
