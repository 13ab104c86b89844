package webhook

import (
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/admin/event"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/internal/lib/outbound"
	"github.com/flotilla-mqtt/flotilla/internal/lib/pemfile"
)

// Config is a webhook as an operator writes it.
type Config struct {
	URL, SecretFile, CAFile string
	Events                  []string
}

// Read reads the files of a webhook and judges it, without a call to the receiver. Its errors begin with the
// key that is wrong.
func Read(c Config) (w local.Webhook, err error) {
	w.URL, w.Events = c.URL, c.Events
	if c.SecretFile != "" {
		if w.Secrets, err = readSecrets(c.SecretFile); err != nil {
			return w, fmt.Errorf("secret_file: %w", err)
		}
	}
	if c.CAFile != "" {
		if w.Roots, err = pemfile.ReadPool(c.CAFile); err != nil {
			return w, fmt.Errorf("ca: %w", err)
		}
	}
	_, err = check(&w)
	return w, err
}

// check judges a webhook, and returns the filter of its events.
func check(w *local.Webhook) (f event.Filter, err error) {
	if _, err := outbound.ParseURL(w.URL); err != nil {
		return f, fmt.Errorf("url: %w", err)
	}
	if len(w.Secrets) == 0 {
		return f, errors.New("secret_file: specify a file that contains the signing secret. " + secretHint)
	}
	if f, err = event.OfTypes(w.Events); err != nil {
		return f, fmt.Errorf("events: %w", err)
	}
	return f, nil
}
