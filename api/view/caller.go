package view

// Caller says whom the API takes a caller for.
type Caller struct {
	Actor  string `json:"actor" doc:"key:NAME, cert:NAME, oidc:SUBJECT, local:USER, bootstrap or anonymous."`
	Name   string `json:"name,omitempty" doc:"The display name in the caller's token."`
	Role   string `json:"role" enum:"viewer,operator,admin"`
	Tenant string `json:"tenant,omitempty" doc:"The tenant to which the key is restricted."`
	Node   string `json:"node" doc:"The responding node."`
}
