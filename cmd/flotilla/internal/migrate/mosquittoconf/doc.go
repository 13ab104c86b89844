// Package mosquittoconf converts the configuration of Mosquitto 1.6, 2.0 or 2.1 into a node's configuration,
// users and ACL rules.
//
// The reader first assigns each directive to the broker or to a listener, as the given version does. The
// conversion then gives every directive an Outcome. Where Flotilla cannot express a directive, the result either
// admits less and the report says so, or the conversion fails. Resource limits are reported, but never fail it.
//
// The package only reads files. It must not use the network or depend on the server, and it has no goroutines
// and no locks.
package mosquittoconf
