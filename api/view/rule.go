package view

// Rule is an access rule, in the words of a rules file.
type Rule struct {
	ID     uint64   `json:"id,omitempty" doc:"The cluster gives it, and never gives it again. It is ignored in a request."`
	Allow  string   `json:"allow,omitempty" enum:"publish,subscribe,all" doc:"A rule has either allow or deny."`
	Deny   string   `json:"deny,omitempty" enum:"publish,subscribe,all"`
	Users  []string `json:"users,omitempty" nullable:"false" doc:"A rule without users and groups is for everybody."`
	Groups []string `json:"groups,omitempty" nullable:"false"`
	Topics []string `json:"topics" nullable:"false"`
}

// RuleOptions are acl.default and acl.filters. In a request, an absent member stays as it is.
type RuleOptions struct {
	Default string `json:"default,omitempty" enum:"deny,allow,unset" doc:"Decides where no rule fits. unset leaves that to the configuration of each node."`
	Filters string `json:"filters,omitempty" enum:"covered,any" doc:"covered: a filter needs a rule that holds it. any: only a share does. Deliveries always do."`
}

// RuleList has the rules of the cluster, in the order in which they are asked.
type RuleList struct {
	Revision uint64 `json:"revision,omitempty" doc:"The ETag, without its quotes. It is ignored in a request."`
	RuleOptions
	Rules []Rule `json:"rules" nullable:"false"`
}

// NewRule asks for one more rule.
type NewRule struct {
	Rule   Rule   `json:"rule"`
	Before uint64 `json:"before,omitempty" doc:"The id of the rule in front of which it goes. Without it and first, the rule goes to the end."`
	First  bool   `json:"first,omitempty" doc:"The rule goes in front of all others."`
	RuleOptions
}

// ChangedRules is the answer to a change of the rules.
type ChangedRules struct {
	ID    uint64 `json:"id,omitempty" doc:"Of the rule that was added."`
	Count int    `json:"count" doc:"How many rules the cluster has now."`
	RuleOptions
	Rollout
}

// The actions of an AccessQuestion.
const (
	ActionPublish   = "publish"
	ActionSubscribe = "subscribe" // the topic is a filter
	ActionReceive   = "receive"
)

// AccessQuestion asks whether a client may do something.
type AccessQuestion struct {
	User, ClientID, Action, Topic string
	// Node, if it is set, has the client connected, and knows what its token has brought.
	Node string
}

// AccessVerdict says whether something is allowed, and what has decided.
type AccessVerdict struct {
	Action  string `json:"action" enum:"publish,subscribe,receive"`
	Topic   string `json:"topic"`
	Allowed bool   `json:"allowed"`
	By      string `json:"by" enum:"user,cluster,file,default,filters,broker,error,login"`
	Rule    *Rule  `json:"rule,omitempty"`
	Line    int    `json:"line,omitempty" doc:"Of a rule in the file of the answering node."`
	Reason  string `json:"reason" doc:"The same as a sentence."`
}
