// Package ui is the dashboard: its files, and what a browser must be told to run them.
//
// The folder page has plain ES modules, without a library or a build step. script.js routes to the pages,
// api.js alone speaks HTTP, dom.js alone makes elements, and every change goes through the question of
// action.js. No string is ever parsed as HTML, and the content security policy makes the browser hold that.
// A node joins the modules into one file when a browser first asks (bundle.go).
//
// # What it must not know
//
// Keys, roles and the routes of the API. The page asks the API as whoever looks at it.
//
// # Goroutines and lock order
//
// It has neither.
package ui
