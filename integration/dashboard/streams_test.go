package dashboard

import "testing"

// TestStreams manages a stream and looks at dead letters with the jobs of browser/streams.js.
func TestStreams(t *testing.T) {
	t.Parallel()
	newScene(t, 0).play(t, "streams.js")
}
