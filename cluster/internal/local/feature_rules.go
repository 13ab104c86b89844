package local

// FeatureRuleScopes lets an ACL rule name listeners and shared subscriptions. An older node would apply a rule for
// one listener to all, and would deny everything after a rule for a shared subscription.
const FeatureRuleScopes = 25
