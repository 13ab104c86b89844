// Package ui contains the dashboard's files and serves them with the headers that a browser needs.
//
// The page directory holds plain ES modules, without a library or a build step. script.js routes to the
// pages, only api.js and signin.js (single sign-on) make HTTP requests, only dom.js creates elements, and
// every change goes through the confirmation dialog in action.js. No string is ever parsed as HTML, and the
// content security policy enforces that. A node bundles the modules into one file on the first request
// (bundle.go).
//
// # What it must not know
//
// Keys, roles and API routes. The page calls the API with the credentials of its user.
//
// # Goroutines and lock order
//
// The package has no goroutines or locks.
package ui
