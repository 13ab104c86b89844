package webhook

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

const (
	// minSecretBytes and maxSecretBytes are the bounds of Standard Webhooks.
	minSecretBytes, maxSecretBytes = 24, 64
	maxSecretFileBytes             = 4 << 10

	secretHint = `Generate one with: echo "whsec_$(openssl rand -base64 32)"`
)

// readSecrets reads a file with one secret a line. Its errors show nothing that stands in the file.
func readSecrets(path string) (secrets [][]byte, err error) {
	text, err := textfile.Read(path, maxSecretFileBytes)
	if err != nil {
		return nil, err
	}
	for n, line := range textfile.Lines(text) {
		if line == "" || line[0] == '#' {
			continue
		}
		secret, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(line, "whsec_"))
		if err != nil || len(secret) < minSecretBytes || len(secret) > maxSecretBytes {
			return nil, fmt.Errorf("line %d is not a base64 secret of %d to %d bytes. %s",
				n, minSecretBytes, maxSecretBytes, secretHint)
		}
		secrets = append(secrets, secret)
	}
	return secrets, nil
}

// sign sets the headers of Standard Webhooks. The time is that of the attempt, because receivers refuse old
// ones.
func sign(h http.Header, secrets [][]byte, id string, at time.Time, body []byte) {
	stamp := strconv.FormatInt(at.Unix(), 10)
	var signatures []string
	for _, secret := range secrets {
		mac := hmac.New(sha256.New, secret)
		mac.Write([]byte(id + "." + stamp + "."))
		mac.Write(body)
		signatures = append(signatures, "v1,"+base64.StdEncoding.EncodeToString(mac.Sum(nil)))
	}
	h.Set("Webhook-Id", id)
	h.Set("Webhook-Timestamp", stamp)
	h.Set("Webhook-Signature", strings.Join(signatures, " "))
}
