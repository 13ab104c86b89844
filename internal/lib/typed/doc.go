// Package typed reads the values and lists that people type into the configuration, ACL rules and manifests.
//
// Many slips are still valid YAML. A list without brackets, or with an item that is indented too far, becomes a single
// value that matches nothing, and a deny rule with that value denies nothing. This package reads such a value as it
// was meant, or refuses it. A value in quotes is never changed or refused.
//
//   - [List] is for lists whose items can be any text, such as user names and topics.
//   - [Words] is for lists whose items contain neither commas nor spaces, such as addresses. [Split] reads such a list
//     from a flag or an environment variable.
//   - [Text] and [Bool] are for single values.
//
// # Out of scope
//
// The package knows no keys, and does not check what a value means. It imports no other Flotilla package, and has no
// goroutines.
package typed
