// Package apitest provides [Node], a fake that implements api.Node and the other interfaces of api.Options. A test
// that needs other behavior embeds it and overrides a method.
//
// Production code must not import it, and its names can change in any release. It does not import package api, so
// that the tests in that package can use it. It has no goroutines, and Node.Mu is a leaf lock.
package apitest
