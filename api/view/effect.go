package view

import "encoding/json"

// Change is a request that would change something.
type Change struct {
	Method string          `json:"method" enum:"POST,PUT,PATCH,DELETE"`
	Path   string          `json:"path" minLength:"1" doc:"The path with its query, such as /api/v1/users/ann?tenant=acme."`
	Body   json.RawMessage `json:"body,omitempty"`
}

// EffectsRequest is the body of POST /effects.
type EffectsRequest struct {
	Changes []Change `json:"changes" minItems:"1" nullable:"false"`
}

// EffectsReport is the response to an EffectsRequest.
type EffectsReport struct {
	Changes []ChangeEffects `json:"changes" nullable:"false" doc:"One for each change, in the same order."`
}

// ChangeEffects are the effects of one change.
type ChangeEffects struct {
	Effects []Effect `json:"effects" nullable:"false"`
}

// The kinds of an Effect.
const (
	MessagesDeleted       = "messages_deleted"
	MessagesSkipped       = "messages_skipped"
	MessagesAtRisk        = "messages_at_risk"
	SessionsDeleted       = "sessions_deleted"
	SubscriptionsEnded    = "subscriptions_ended"
	SubscriptionsNarrowed = "subscriptions_narrowed"
	SharesDeleted         = "shares_deleted"
	ClientsDisconnected   = "clients_disconnected"
	AccessLost            = "access_lost"
	AccessGained          = "access_gained"
	DeliveryPaused        = "delivery_paused"
	DeliveryResumed       = "delivery_resumed"
)

// The values of Effect.Bound.
const (
	BoundExact   = "exact"
	BoundAtLeast = "at_least"
	BoundAtMost  = "at_most"
	BoundAbout   = "about"
)

// Effect is something that a change does to messages, subscriptions or access.
type Effect struct {
	Kind        string `json:"kind" doc:"messages_deleted, messages_skipped, messages_at_risk, sessions_deleted, subscriptions_ended, subscriptions_narrowed, shares_deleted, clients_disconnected, access_lost, access_gained, delivery_paused or delivery_resumed. Later versions may add kinds."`
	Count       uint64 `json:"count" doc:"How many messages, subscriptions, clients or users are affected now."`
	Bound       string `json:"bound" enum:"exact,at_least,at_most,about" doc:"How the real number relates to count."`
	Destructive bool   `json:"destructive" doc:"The effect can delete messages or subscriptions."`
	Text        string `json:"text" doc:"The effect as text for people."`
}
