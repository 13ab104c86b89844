// Package acl decides what a client may do with a topic, from the rules of the cluster and of a file.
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
// The first rule that fits decides. If none does, the default of the configuration does; what begins with $
// it never allows. An empty user name is a client without one. In the name of a user * stands for any
// letters: "sensor-*" are all whose names begin so, and "*" is everybody. A rule with groups is for
// the members of these, beside its users. Only users of the cluster are in groups.
//
// # One list
//
// A [Policy] asks the rules of the cluster, then those of the node's file, then the default. It is immutable,
// and stands for one revision. A connection keeps the rules that concern it until the next Policy comes, so
// no answer is ever stale.
//
// # What a subscription needs
//
// A filter is allowed by a rule whose topics hold everything that it matches. It may be wider than what its client may
// read: the rules are asked again for the topic of each delivery, so that "plant/#" above is granted and
// "plant/secret/x" is not delivered. A rule that changes is in force with the next publish, SUBSCRIBE and delivery.
//
// # Names in topics
//
// ${username} and ${clientid} stand for a part of one level. A name that is empty, has a wildcard or a slash,
// or would begin a topic with $ fits nothing (CVE-2017-7650 of mosquitto). A user name is verified; a client
// id is what a client calls itself. %u and %c, {username} and {client_id} mean the same, because rules of
// other brokers have them.
//
// A [File] is complete or an error, which names the line, and a [File.Reload] that fails leaves the rules as they were.
//
// # What it must not know
//
// Connections, other nodes. It imports session for the interface that it serves, and nothing of session
// imports it.
//
// # Goroutines and locks
//
// None of its own. A File is replaced as a whole behind an atomic pointer.
package acl
