package quota

import (
	"cmp"
	"context"
	"encoding/json"
	"time"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/wire"
	"github.com/flotilla-mqtt/flotilla/internal/lib/tick"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

const (
	// reportEvery is how often a gateway repeats all its claims.
	reportEvery = 500 * time.Millisecond
	// askTimeout bounds a question that a client waits for.
	askTimeout = 500 * time.Millisecond
)

// claim is what a gateway tells the control leader about a tenant.
type claim struct {
	Tenant string `json:"tenant"`
	// Places are in use, and Wanted more logins wait.
	Places uint64 `json:"places,omitempty"`
	Wanted uint64 `json:"wanted,omitempty"`
	// Demand is by rateLimits. A claim between two rounds has none.
	Demand *[len(rateLimits)]uint64 `json:"demand,omitempty"`
}

// allowance answers a claim.
type allowance struct {
	Granted uint64 `json:"granted,omitempty"`
	// Parts are the gateway's fractions of the rates.
	Parts [len(rateLimits)]float64 `json:"parts"`
}

func (b *Book) keepReporting() {
	timer := time.NewTimer(tick.Until(reportEvery))
	defer timer.Stop()
	for {
		select {
		case <-b.node.Ctx.Done():
			return
		case <-b.due:
			b.report(false)
		case <-timer.C:
			timer.Reset(tick.Until(reportEvery))
			b.follow()
			b.report(true)
		}
	}
}

// report asks the control leader once. A round names all tenants, and any other report those with news.
func (b *Book) report(round bool) {
	var accounts []*account
	var claims []claim
	for _, a := range b.accounts.Range {
		if c, ok := a.(*account).claim(round); ok {
			accounts, claims = append(accounts, a.(*account)), append(claims, c)
		}
	}
	if len(claims) == 0 {
		return
	}
	answers, err := askLeader[[]allowance](b.node.Ctx, b, 0, wire.AskAllowance, claims)
	for i, a := range accounts {
		if err != nil || len(answers) != len(claims) {
			a.answer(claims[i].Wanted, claims[i].Wanted)
			continue
		}
		a.answer(claims[i].Wanted, answers[i].Granted)
		for j, l := range rateLimits {
			if part := answers[i].Parts[j]; round && part > 0 {
				a.rates[j].set(part * float64(a.Limits()[l]))
			}
		}
	}
}

// claim returns what to report, and whether there is something.
func (a *account) claim(round bool) (c claim, ok bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c = claim{Tenant: a.id, Places: a.places, Wanted: uint64(len(a.waiting))}
	ok, a.news = a.news, false
	l := a.Limits()
	if !round || l[command.QuotaConnections]|l[command.QuotaMessages]|l[command.QuotaBytes] == 0 {
		return c, ok
	}
	c.Demand = &[...]uint64{a.rates[0].demand(), a.rates[1].demand()}
	busy := c.Places|c.Demand[0]|c.Demand[1] != 0
	ok, a.reported = ok || busy || a.reported, busy
	return c, ok
}

// askLeader puts a question in JSON to the leader of a group.
func askLeader[A any](ctx context.Context, b *Book, group uint32, q byte, question any) (answer A, err error) {
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	raw, err := json.Marshal(question)
	if err == nil {
		raw, err = b.cluster.AskLeader(ctx, group, q, raw)
	}
	if err == nil {
		err = json.Unmarshal(raw, &answer)
	}
	return answer, err
}

func (b *Book) answerAllowance(_ context.Context, d *wire.Dec) ([]byte, error) {
	var claims []claim
	if json.Unmarshal(d.B, &claims) != nil {
		return nil, wire.ErrMalformed
	}
	r, answers := &b.cluster.View().Roster, make([]allowance, len(claims))
	for i, c := range claims {
		answers[i] = b.ledger.allow(d.From, c, cmp.Or(r.Tenant(c.Tenant), &command.Tenant{}))
	}
	return json.Marshal(answers)
}
