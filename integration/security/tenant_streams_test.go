package security

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"github.com/flotilla-mqtt/flotilla/integration/harness"
)

// furnishStreams gives a tenant a stream and a declared queue named 1, with a dead letter and a backfilled message.
// It also adds a delayed message, and a stream whose name is the payload, with a consumer group.
func (e *estate) furnishStreams(tenant, payload string) {
	q := "?tenant=" + tenant
	await := func(path, want string) {
		harness.Wait(e, harness.Patience, path+" to have "+want, func(context.Context) error {
			if text := e.must("GET", path+q, ""); !strings.Contains(text, want) {
				return errors.New(text)
			}
			return nil
		})
	}
	for _, name := range []string{"1", payload} {
		e.must("POST", "/streams"+q, `{"name":"`+name+`","filter":"jobs","max_age_s":3600}`)
	}
	e.must("POST", "/shares"+q, `{"name":"1","filter":"jobs","dead_letter_expired":true}`)
	e.must("POST", "/shares"+q, `{"name":"meter-7","stream":"`+payload+`"}`)
	e.must("POST", "/messages"+q, `{"qos":1,"topic":"jobs","payload":"`+payload+`","properties":{"expiry_s":1}}`)
	e.must("POST", "/messages"+q, `{"qos":1,"topic":"$delayed/3600/jobs","payload":"`+payload+`"}`)
	await("/shares/1", `"dead_letters":1`)
	e.must("POST", "/streams/"+payload+"/backfill"+q, `{"share":"1"}`)
	await("/backfills", `"state":"done"`)
}

// withListedID fills in an ID that the cluster has chosen, if the route takes one.
func (e *estate) withListedID(key, method, pattern string) string {
	list := map[string]string{
		"/api/v1/backfills/{id}": "/backfills?", "/api/v1/delayed/{id}": "/delayed?",
		"/api/v1/shares/{id}/messages/{message}": "/shares/1/messages?",
		"/api/v1/shares/{id}/retry/{message}":    "/shares/1/messages?dead=true&",
	}[pattern]
	if list == "" {
		return pattern
	}
	of := func(tenant string) string {
		var page struct{ Items []struct{ ID string } }
		if text := e.must("GET", list+"tenant="+tenant, ""); json.Unmarshal([]byte(text), &page) != nil || len(page.Items) == 0 {
			e.Fatalf("%s of %s: %s", list, tenant, text)
		}
		return pattern[:strings.LastIndexByte(pattern, '{')] + page.Items[0].ID
	}
	// Message IDs repeat in other tenants, so the inventory checks that those messages stay.
	if strings.Contains(pattern, "/backfills/") {
		if status, text := e.call(key, method, of(secret), ""); status != http.StatusNotFound {
			e.Errorf("%s %s with a neighbour's ID: %d %s", method, pattern, status, text)
		}
	}
	return of("acme")
}
