// Package sibling finds another program of this project, and lets it take the place of this process.
//
// It must not know what that program does. It has no goroutines and no locks.
package sibling
