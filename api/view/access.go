package view

import "time"

// ScopeMetrics is the scope of keys that read /metrics and nothing else.
const ScopeMetrics = "metrics"

// APIKey is a permission to use the admin API.
type APIKey struct {
	ID         string     `json:"id"`
	Name       string     `json:"name"`
	Key        string     `json:"key,omitempty" doc:"The secret. Only the response that creates it includes it."`
	Role       string     `json:"role" enum:"viewer,operator,admin"`
	Scopes     []string   `json:"scopes" nullable:"false" doc:"If not empty, the key is restricted to these scopes: metrics, publish or tenant:NAME."`
	CreatedAt  time.Time  `json:"created_at"`
	CreatedBy  string     `json:"created_by"`
	ExpiresAt  *time.Time `json:"expires_at" nullable:"true"`
	LastUsedAt *time.Time `json:"last_used_at" nullable:"true" doc:"Last use on the responding node since that node started."`
}

// RevokedAPIKey is the response to the revocation of an API key.
type RevokedAPIKey struct {
	Pending []string `json:"pending_nodes" nullable:"false" doc:"Nodes that did not confirm the revocation within a second. Until such a node catches up, the key can still read there."`
}

// NewAPIKey asks for a key.
type NewAPIKey struct {
	Name       string   `json:"name" minLength:"1" maxLength:"64" pattern:"^[A-Za-z0-9][A-Za-z0-9._@-]*$" doc:"A unique name that describes the key's purpose."`
	Role       string   `json:"role" enum:"viewer,operator,admin"`
	Scopes     []string `json:"scopes,omitempty" maxItems:"2" doc:"Restricts the key: metrics, publish, tenant:NAME, or the last two together. publish needs the role operator."`
	TTLSeconds int64    `json:"ttl_s,omitempty" minimum:"0" doc:"Lifetime in seconds. 0 means no expiry."`
}

// AuditEntry records an administrative change, a read of payloads or secrets, or an attempt at either.
type AuditEntry struct {
	ID        string    `json:"id"`
	At        time.Time `json:"at"`
	Node      string    `json:"node" doc:"The node that received the request."`
	Actor     string    `json:"actor" doc:"key:NAME, cert:NAME, oidc:SUBJECT, local:USER, bootstrap or anonymous. local alone means that it did not come through the API."`
	ActorName string    `json:"actor_name,omitempty" doc:"The display name in the actor's token. Users can often edit it, so only actor identifies them."`
	Role      string    `json:"role"`
	Tenant    string    `json:"tenant,omitempty" doc:"The key's tenant, if it has one."`
	Address   string    `json:"address"`
	Action    string    `json:"action" doc:"Operation ID in the OpenAPI document."`
	Method    string    `json:"method"`
	Target    string    `json:"target" doc:"Path and query."`
	Subject   string    `json:"subject,omitempty" doc:"Details that the path does not show, such as the name of a new key or the new values of settings."`
	Operation string    `json:"operation,omitempty" doc:"ID of the operation that the request started."`
	Status    int       `json:"status" doc:"HTTP status of the response, or 0 if there is none."`
	Result    string    `json:"result" enum:"ok,refused,denied,failed,unknown" doc:"unknown means that the request is still running, or that its node failed before it recorded the outcome."`
	Class     string    `json:"class,omitempty" enum:"change,read,publish,rejected" doc:"Each class has its own retention limit."`
}

// JoinToken is a permission to join.
type JoinToken struct {
	ID        string     `json:"id"`
	Token     string     `json:"token,omitempty" doc:"The secret. Only the response that creates it includes it."`
	Uses      uint32     `json:"uses" doc:"Number of nodes that can still join with this token."`
	ExpiresAt *time.Time `json:"expires_at"`
	Pool      string     `json:"pool,omitempty" doc:"If set, the token admits only the ephemeral gateways of this pool, and they do not use it up."`
	Join      string     `json:"join,omitempty" doc:"The argument of flotilla join, which contains the secret. Only the response that creates the token includes it, and only in a cluster that flotilla init has created."`
}

// NewJoinToken asks for a join token.
type NewJoinToken struct {
	TTLSeconds int64  `json:"ttl_s" minimum:"0" doc:"Lifetime in seconds. 0 means no expiry."`
	Uses       uint32 `json:"uses,omitempty" minimum:"1" maximum:"1000" doc:"Number of nodes that may join. Required without pool."`
	Pool       string `json:"pool,omitempty" doc:"Admit any number of ephemeral gateways of this pool, and no other node. Excludes uses."`
}
