// Package acl implements topic authorization. It decides what a client may publish and subscribe to, using
// the ACL rules stored in the cluster and those in a file.
//
// Other modules can import this package, but its names can change in any release (docs/go.md).
//
// # The rules file
//
//	rules:
//	  - allow: publish                   # publish, subscribe or all
//	    users: [sensor-1, sensor-2]      # without users: everybody
//	    topics: ["plant/+/temperature"]
//	  - allow: all
//	    topics: ["devices/${username}/#", "response/${clientid}/#"]
//	  - deny: subscribe
//	    topics: ["plant/secret/#"]
//	  - allow: subscribe
//	    users: [dashboard]
//	    topics: ["plant/#"]
//
// The first matching rule decides. If no rule matches, the configured default action applies, but it never
// allows topics that begin with $. An empty user name matches clients without one. In a user name, * matches
// any characters: "sensor-*" matches all names with that prefix, and "*" matches everybody. A rule with
// groups applies to their members as well as to its users. Only users that are stored in the cluster belong
// to groups. A rule with listeners applies only if the client is also connected to one of them.
//
// # Evaluation order
//
// A [Policy] evaluates the cluster's rules, then the rules in the node's file, then the default. It is
// immutable and represents one revision. A connection caches the rules that apply to it until the next Policy
// replaces them, so a decision is never stale.
//
// # Subscriptions
//
// A rule allows a filter if its topics cover everything that the filter matches. The filter may still match
// topics that the client may not read, because the rules are evaluated again for each delivery. In the
// example, "plant/#" is granted, but "plant/secret/x" is not delivered. A changed rule applies to the next
// publish, SUBSCRIBE and delivery.
//
// A shared subscription needs the permission for its filter, and must not be denied as $share/NAME/FILTER.
// If the default denies, a queue that the cluster has reserved also needs a rule that allows it in that form.
// So does the queue of a connector, unless the client may publish to that connector's topics.
//
// # Placeholders
//
// ${username} and ${clientid} expand to all or part of one topic level. A value matches nothing if it is
// empty, contains a wildcard or a slash, or would make the topic begin with $ (see mosquitto's
// CVE-2017-7650). In a deny rule, however, a value with a wildcard or a slash is inserted as it is.
// A user name is authenticated, but a client chooses its own id. For compatibility with other
// brokers, %u, %c, {username} and {client_id} are accepted too.
//
// A [File] loads completely or fails with an error that names the line. If [File.Reload] fails, the previous
// rules stay in effect.
//
// # Out of scope
//
// The package knows nothing about connections or other nodes. It imports session for the interface that it
// implements; session does not import it.
//
// # Goroutines and locks
//
// It has none. A File's rules are replaced as a whole through an atomic pointer.
package acl
