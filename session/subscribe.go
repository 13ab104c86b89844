package session

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
	"github.com/flotilla-mqtt/flotilla/session/terms"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// request is a SUBSCRIBE packet and its answer so far.
type request struct {
	*mqtt.Subscribe
	codes  []mqtt.ReasonCode
	at     []int  // the places in codes of the filters that go to the cluster
	reason string // why a filter is refused, if a reason is known
	remark string // the reason string if nothing is refused
}

// onSubscribe handles a SUBSCRIBE and those that are buffered after it. They share commits, because many
// clients send one packet for each filter.
func (c *Conn) onSubscribe(first *mqtt.Subscribe) bool {
	packets := gather(c, first, func(p *mqtt.Subscribe) int { return len(p.Filters) })
	for len(packets) > 0 {
		if why := c.violation(packets[0]); why.kind != 0 {
			c.inbound.end(why)
			return false
		}
		n := c.combinable(packets)
		if !c.subscribeAll(packets[:n]) {
			return false
		}
		packets = packets[n:]
	}
	return true
}

// violation returns why a SUBSCRIBE ends its connection, or the zero cause.
func (c *Conn) violation(p *mqtt.Subscribe) cause {
	if p.SubscriptionID != 0 && !c.srv.cfg.SubscriptionIDsAvailable && c.params.meta.device == nil { // v5:MQTT 3.8.2.1.2
		return cause{kind: closeProtocol, code: mqtt.SubscriptionIdentifiersNotSupported, msg: "subscription identifiers are not available"}
	}
	for i := range p.Filters {
		filter := router.CanonicalFilter(p.Filters[i].Filter)
		if p.Filters[i].NoLocal && isShare(filter) { // v5:MQTT-3.8.3-4
			return causeOf(closeProtocol, "No Local on a shared subscription")
		}
		if c.params.version != mqtt.V31 {
			continue
		}
		if err := router.UnsupportedFilter(filter); err != nil { // its SUBACK could only report success
			return cause{kind: closeRefused, msg: err.Error()}
		}
	}
	return cause{}
}

// combinable returns how many of the first packets can be handled as one. A packet that repeats a filter waits
// for the earlier one, because it replaces that subscription.
func (c *Conn) combinable(packets []*mqtt.Subscribe) int {
	seen := map[string]bool{}
	repeats := func(f mqtt.SubscribeFilter) bool { return seen[withoutOffset(router.CanonicalFilter(f.Filter))] }
	for n := 1; n < len(packets); n++ {
		for _, f := range packets[n-1].Filters {
			seen[withoutOffset(router.CanonicalFilter(f.Filter))] = true
		}
		if slices.ContainsFunc(packets[n].Filters, repeats) || c.violation(packets[n]).kind != 0 {
			return n
		}
	}
	return len(packets)
}

// subscribeAll answers packets when their subscriptions are effective on every gateway.
// The local trie knows the new ones before the cluster is asked: from the
// moment that a message is routed to this node, it finds its receiver.
func (c *Conn) subscribeAll(packets []*mqtt.Subscribe) bool {
	start := c.srv.now()
	c.takeFilters()
	defer c.releaseFilters()
	c.sender.flushAcks()
	c.params.ident.permits.prefetchFilters(packets)
	room, replays := c.subscriptionRoom(packets), c.scheduler.replayBudget(packets)
	requests := make([]request, len(packets))
	var subs []command.Subscription
	var streams []string
	for i, p := range packets {
		requests[i].Subscribe = p
		subs = c.judge(&requests[i], subs, &room, &streams, replays)
	}
	if c.life.isEnding() || !c.inbound.awaitRetained(subs) {
		return false
	}
	granted := c.subscribe(subs)
	if granted == nil {
		return false
	}
	fresh := c.scheduler.subscribed(subs, granted)
	if !c.scheduler.beginReplays(fresh) {
		return false
	}
	for i := range requests {
		r := &requests[i]
		c.report.subscribeAnswered(start)
		if !c.inbound.reply(c.suback(r, granted[:len(r.at)])) {
			return false
		}
		granted = granted[len(r.at):]
	}
	c.scheduler.releaseReplays(fresh) // after SUBACK, where clients look for retained messages
	return true
}

// suback is the answer to a SUBSCRIBE. granted are the cluster's answers for the filters at r.at.
func (c *Conn) suback(r *request, granted []Granted) *mqtt.Suback {
	ack := &mqtt.Suback{PacketID: r.PacketID, Codes: r.codes}
	for i, g := range granted {
		f := &r.Filters[r.at[i]]
		ack.Codes[r.at[i]] = subscribeCode(g.Code, f.QoS, c.params.version)
		// All shares of a packet have the same terms, and its streams have a part of them.
		if props := terms.Properties(g.Terms); len(props) > len(ack.UserProps) {
			ack.UserProps = props
		}
		if g.Reason != "" {
			c.noteRefusal(r, f.Filter, g.Reason)
		}
	}
	if ack.UserProps != nil && (!c.params.problemInfo || !c.params.fits(ack)) { // v5:MQTT-3.1.2-29, v5:MQTT-3.9.2-2
		ack.UserProps = nil
	}
	if slices.ContainsFunc(ack.Codes, mqtt.ReasonCode.Failed) {
		r.remark = ""
	}
	if ack.ReasonString = cmp.Or(r.reason, r.remark); !c.params.problemInfo || !c.params.fits(ack) { // v5:MQTT-3.1.2-29, v5:MQTT-3.9.2-1
		ack.ReasonString = ""
	}
	return ack
}

// noteRefusal keeps the first reason of a packet for its SUBACK, and logs it.
func (c *Conn) noteRefusal(r *request, filter, reason string) {
	if r.reason == "" {
		r.reason = reason
		c.report.logRefusedFilter(filter, reason)
	}
}

// partFilters and partBytes bound how many filters of a packet are one command: others of the session's shard
// wait behind it, and one entry of a log takes 4 MiB.
const partFilters, partBytes = 1024, 256 << 10

// part is how many of the filters that are left make the next command.
func part(left int, filter func(int) string) int {
	n, size := 0, 0
	for n < min(left, partFilters) {
		size += len(filter(n))
		if n > 0 && size > partBytes {
			break
		}
		n++
	}
	return n
}

// subscribe asks the cluster and makes the local tries agree with its answer.
// nil means that the connection is closing.
func (c *Conn) subscribe(subs []command.Subscription) []Granted {
	granted := make([]Granted, 0, len(subs))
	if len(subs) > 0 {
		c.scheduler.holdReplays(subs)
	}
	for len(granted) < len(subs) {
		rest := subs[len(granted):]
		next := c.subscribePart(rest[:part(len(rest), func(i int) string { return rest[i].Filter })])
		if next == nil {
			return nil
		}
		granted = append(granted, next...)
	}
	return granted
}

// subscribePart is one command of subscribe.
func (c *Conn) subscribePart(subs []command.Subscription) []Granted {
	fresh := make([]bool, len(subs))
	for i := range subs {
		// An MQTT-SN client may sleep, so even its QoS 0 subscriptions use the inbox.
		subs[i].Inbox = subs[i].QoS == 0 && c.params.meta.device != nil && !isShare(subs[i].Filter)
		if !c.filters.Has(subs[i].Filter) {
			fresh[i] = true
			c.addLocal(&subs[i], true)
		} else if subs[i].QoS == 0 && c.queues(subs[i].Filter) {
			subs[i].Inbox = true
		}
	}
	granted, err := c.propose(subs)
	if err != nil || len(granted) != len(subs) {
		c.life.close(causeOfError(err, "SUBSCRIBE could not be committed"))
		return nil
	}
	c.settle(subs, granted, fresh)
	return granted
}

// propose asks the cluster for subscriptions. The cluster refuses a command as a whole, and without effect, if
// one of its filters exceeds a limit. Halving the command finds that filter and grants the others. That can
// take hundreds of commits in sequence, so each has its own timeout.
func (c *Conn) propose(subs []command.Subscription) ([]Granted, error) {
	ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.SubscribeTimeout)
	granted, err := c.srv.be.Sessions.Subscribe(ctx, c.params.ref, subs)
	cancel()
	var refused *RefusedError
	if !errors.As(err, &refused) {
		return granted, err
	}
	if len(subs) == 1 {
		return []Granted{{Code: byte(refused.Code), Reason: refused.Msg}}, nil
	}
	if granted, err = c.propose(subs[:len(subs)/2]); err != nil {
		return nil, err
	}
	rest, err := c.propose(subs[len(subs)/2:])
	return append(granted, rest...), err
}

// judge sets the codes of the filters that this node refuses, and appends the others to subs. room is how many
// new filters the session may still have, and streams lists the new stream subscriptions.
func (c *Conn) judge(r *request, subs []command.Subscription, room *int, streams *[]string, replays *replayBudget) []command.Subscription {
	cfg := &c.srv.cfg
	wanted, badTerms := terms.Parse(r.UserProps, c.params.lim.MaxSessionExpiry)
	r.remark = terms.IgnoredOffset(r.UserProps, r.Filters)
	r.codes = make([]mqtt.ReasonCode, len(r.Filters))
	asked := make(map[string]bool, len(r.Filters))
	for i := range r.Filters {
		f := &r.Filters[i]
		filter, valid := c.params.storedFilter(f.Filter)
		filter = c.scheduler.readerFilter(filter, *streams)
		_, inner, shared, _ := router.SplitShare(filter)
		known := c.filters.Has(filter) || asked[filter]
		sub := command.Subscription{
			Filter: filter, QoS: min(f.QoS, c.params.lim.MaxQoS), NoLocal: f.NoLocal, RetainAsPublished: f.RetainAsPublished,
			RetainHandling: f.RetainHandling, ID: r.SubscriptionID,
		}
		if shared {
			sub.Terms = wanted
		} else if router.IsStream(filter) {
			sub.Terms = command.ShareTerms{Identify: wanted.Identify, Username: wanted.Username}
		}
		if c.params.bridge {
			sub.NoLocal, sub.RetainAsPublished = !shared, true
		}
		if shared || router.IsStream(filter) || !c.params.lim.RetainAvailable {
			sub.RetainHandling = 2 // no replay, whoever decides
		}
		code, detail := mqtt.Success, ""
		switch unsupported := router.UnsupportedFilter(filter); {
		case !valid:
			code = mqtt.TopicFilterInvalid
		case unsupported != nil:
			code = mqtt.TopicFilterInvalid
			c.noteRefusal(r, f.Filter, unsupported.Error())
		case shared && !cfg.SharedAvailable:
			code = mqtt.SharedSubscriptionsNotSupported
		case !cfg.WildcardAvailable && router.HasWildcard(inner):
			code = mqtt.WildcardSubscriptionsNotSupported
		case !c.maySubscribe(filter, f.QoS):
			code = mqtt.NotAuthorized
		case badTerms != nil && (shared || router.IsStream(filter)):
			code = mqtt.ImplementationSpecificError
			c.noteRefusal(r, f.Filter, badTerms.Error())
		case !known && *room <= 0:
			code = mqtt.QuotaExceeded
		case !known && c.lacksMemoryFor(c.filters.Len()+len(subs)+1):
			code = mqtt.QuotaExceeded
			c.noteRefusal(r, f.Filter, "the cluster has no memory for so many subscriptions")
		case !c.reserveReplay(replays, &sub):
			code = mqtt.QuotaExceeded
			c.noteRefusal(r, f.Filter, tooManyReplays)
		case router.IsStream(filter):
			code, detail = c.judgeStream(r, &sub, f.Filter, streams)
		}
		if code.Failed() {
			c.report.subscriptionRefused(f.Filter, code, detail)
			r.codes[i] = subscribeCode(byte(code), f.QoS, c.params.version)
			continue
		}
		if !known {
			*room--
		}
		asked[filter] = true
		subs, r.at = append(subs, sub), append(r.at, i)
	}
	return subs
}

// subscribeCode returns the SUBACK code of a version. v3.1.1 has one failure.
// MQTT 3.1 has none: its server acknowledges what was asked for, whatever it does.
func subscribeCode(code, asked byte, v mqtt.Version) mqtt.ReasonCode {
	switch {
	case code <= 2:
		return mqtt.ReasonCode(code)
	case v == mqtt.V31:
		return mqtt.ReasonCode(asked)
	case v != mqtt.V5 || !mqtt.ReasonCode(code).ValidIn(mqtt.TypeSuback):
		return mqtt.UnspecifiedError
	}
	return mqtt.ReasonCode(code)
}

// settle makes the local trie agree with what was granted.
func (c *Conn) settle(subs []command.Subscription, granted []Granted, fresh []bool) {
	share := false
	for i := range subs {
		switch g := granted[i]; {
		case g.Code <= 2:
			subs[i].QoS, subs[i].Inbox, subs[i].Terms = g.Code, g.Inbox, g.Terms
			c.addLocal(&subs[i], false)
			share = share || isShare(subs[i].Filter)
			c.report.subscribed(subs[i].Filter, g.Code, c.origin())
		default:
			c.report.subscriptionRefused(subs[i].Filter, mqtt.ReasonCode(g.Code), g.Reason)
			if fresh[i] {
				c.removeLocal(subs[i].Filter)
			}
		}
	}
	if share {
		c.scheduler.joinedShare()
	}
}

func isShare(filter string) bool {
	_, _, shared, _ := router.SplitShare(filter)
	return shared
}

// onUnsubscribe handles an UNSUBSCRIBE and those that are buffered after it, in shared commits. It answers
// when the change is committed. The local trie forgets a filter only then, and before the answer leaves (I6).
func (c *Conn) onUnsubscribe(first *mqtt.Unsubscribe) bool {
	packets := gather(c, first, func(p *mqtt.Unsubscribe) int { return len(p.Filters) })
	c.takeFilters()
	defer c.releaseFilters()
	c.sender.flushAcks()
	var codes []mqtt.ReasonCode
	var filters []string
	var at []int
	for _, p := range packets {
		for _, f := range p.Filters {
			code := mqtt.TopicFilterInvalid
			if filter, ok := c.params.storedFilter(f); ok {
				code, filters, at = mqtt.Success, append(filters, c.scheduler.readerFilter(filter, nil)), append(at, len(codes))
			}
			codes = append(codes, code)
		}
	}
	for len(filters) > 0 {
		n := part(len(filters), func(i int) string { return filters[i] })
		if !c.unsubscribe(filters[:n], at[:n], codes) {
			return false
		}
		filters, at = filters[n:], at[n:]
	}
	for _, p := range packets {
		if !c.inbound.reply(&mqtt.Unsuback{PacketID: p.PacketID, Codes: codes[:len(p.Filters)]}) {
			return false
		}
		codes = codes[len(p.Filters):]
	}
	return true
}

// storedFilter returns a filter as the session stores it, and whether it is valid. The limit on its length
// applies to what the client has sent.
func (cp *connParams) storedFilter(sent string) (filter string, ok bool) {
	filter = router.CanonicalFilter(sent)
	return filter, router.CheckFilter(filter, cp.lim.MaxTopicBytes+len(filter)-len(sent), cp.lim.MaxTopicLevels) == nil
}

// unsubscribe removes filters, whose codes stand at their places in codes.
func (c *Conn) unsubscribe(filters []string, at []int, codes []mqtt.ReasonCode) bool {
	ctx, cancel := context.WithTimeout(c.life.ctx, c.srv.cfg.SubscribeTimeout)
	defer cancel()
	for _, f := range filters {
		c.openLocal(f)
	}
	res, err := c.srv.be.Sessions.Unsubscribe(ctx, c.params.ref, filters)
	if err != nil || len(res) != len(filters) {
		c.life.close(causeOfError(err, "UNSUBSCRIBE could not be committed"))
		return false
	}
	c.scheduler.unsubscribed(filters)
	for i, f := range filters {
		codes[at[i]] = mqtt.ReasonCode(res[i])
		if codes[at[i]] == mqtt.Success {
			c.report.unsubscribed(f, c.origin())
		}
		if res[i] < 0x80 {
			c.scheduler.endSuspension(f)
			c.removeLocal(f)
		}
	}
	return true
}

func subscriptionIDs(s *command.Subscription) []uint32 {
	if s.ID == 0 {
		return nil
	}
	return []uint32{s.ID}
}

// reserveReplay subtracts the replay of a subscription from a budget. It returns false if it does not fit.
func (c *Conn) reserveReplay(b *replayBudget, sub *command.Subscription) bool {
	if !c.params.durable || b.counted[sub.Filter] || !startsReplay(sub, c.filters.Has(sub.Filter), c.params.meta.device != nil) {
		return true
	}
	if pendingBytes(sub.Filter) > b.bytes {
		return false
	}
	b.bytes -= pendingBytes(sub.Filter)
	b.counted[sub.Filter] = true
	return true
}
