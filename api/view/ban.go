package view

import "time"

// Ban keeps clients out.
type Ban struct {
	Subject   string     `json:"subject"`
	Reason    string     `json:"reason"`
	CreatedAt time.Time  `json:"created_at"`
	ExpiresAt *time.Time `json:"expires_at" nullable:"true"`
}

// NewBan asks for a ban. It replaces one with the same subject.
type NewBan struct {
	Subject    string `json:"subject" doc:"client:ID, user:NAME, addr:NETWORK, or tokens:NAME for its tokens so far."`
	Reason     string `json:"reason,omitempty" maxLength:"256" doc:"For operators. The client is not told."`
	TTLSeconds int64  `json:"ttl_s,omitempty" minimum:"0" maximum:"3153600000" doc:"0: it does not expire."`
}

// ChangedBan is the answer to a change of a ban.
type ChangedBan struct {
	Ban Ban `json:"ban"`
	Rollout
}
