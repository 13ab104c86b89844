package ui

import (
	"bytes"
	"compress/gzip"
	"net/http"
	"strconv"
	"strings"
	"sync"
)

// compressedBundle is the bundle in gzip. The bundle is nearly all that the page weighs.
var compressedBundle = sync.OnceValues(func() ([]byte, error) {
	plain, err := bundled()
	if err != nil {
		return nil, err
	}
	var out bytes.Buffer
	z := gzip.NewWriter(&out)
	if _, err := z.Write(plain); err != nil {
		return nil, err
	}
	err = z.Close()
	return out.Bytes(), err
})

// bundleFor returns the bundle in an encoding that the request accepts, and sets the headers that say which.
func bundleFor(r *http.Request, h http.Header) ([]byte, error) {
	h.Add("Vary", "Accept-Encoding")
	for coding := range strings.SplitSeq(strings.ReplaceAll(r.Header.Get("Accept-Encoding"), " ", ""), ",") {
		name, weight, _ := strings.Cut(coding, ";q=")
		if q, err := strconv.ParseFloat(weight, 64); name == "gzip" && (err != nil || q > 0) {
			h.Set("Content-Encoding", "gzip")
			return compressedBundle()
		}
	}
	return bundled()
}
