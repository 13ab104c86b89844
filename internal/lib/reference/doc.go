// Package reference keeps the generated pages in docs/reference up to date. Only tests import it.
//
// A package that owns the facts for a page renders it in a test named TestReferenceIsCurrent and passes the
// result to Check. "make reference" runs those tests with FLOTILLA_REFERENCE=write, which rewrites the pages.
//
// The package imports nothing else from this module, so tests in every layer can use it. It has no goroutines
// or locks.
package reference
