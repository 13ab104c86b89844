package session

import (
	"bytes"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/session/internal/outbox"
)

// TestValidText judges text that is read in pieces as it judges it whole.
func TestValidText(t *testing.T) {
	for cut := range 4 {
		text := strings.Repeat("x", outbox.PieceBytes-cut) + strings.Repeat("€𝄞", 20_000)
		if !validText(bytes.NewReader([]byte(text)), len(text)) {
			t.Errorf("a character over the end of a piece, %d bytes before it, is refused", cut)
		}
		for _, bad := range []string{text[:len(text)-1], text + "\xff", strings.Repeat("x", outbox.PieceBytes-cut) + "\xe2\x82" + text} {
			if validText(bytes.NewReader([]byte(bad)), len(bad)) {
				t.Errorf("broken text is taken, %d", cut)
			}
		}
	}
	if validText(bytes.NewReader([]byte("abc")), 4) {
		t.Error("text that cannot be read is taken")
	}
}
