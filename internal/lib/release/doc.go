// Package release holds the version number of this source tree, and finds the commit that a program was built from.
package release
