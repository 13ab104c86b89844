package ui

import (
	"bytes"
	"compress/gzip"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

func TestBundleIsCompressedOnRequest(t *testing.T) {
	want, _ := bundled()
	for accept, encoding := range map[string]string{"": "", "br": "", "gzip; q=0": "", "br, gzip": "gzip", "gzip;q=0.5": "gzip"} {
		r, w := httptest.NewRequest(http.MethodGet, "/ui/all.js", nil), httptest.NewRecorder()
		r.Header.Set("Accept-Encoding", accept)
		Dashboard{Members: func() []view.Node { return nil }}.ServeFile(w, r, bundleName)
		got := w.Body.Bytes()
		if z, err := gzip.NewReader(w.Body); encoding == "gzip" && err == nil {
			got, _ = io.ReadAll(z)
		}
		if w.Header().Get("Content-Encoding") != encoding || !bytes.Equal(got, want) {
			t.Errorf("%q: %d bytes in the encoding %q", accept, len(got), w.Header().Get("Content-Encoding"))
		}
	}
}
