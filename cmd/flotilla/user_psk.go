package main

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const (
	// generatedPSKBytes is the longest key that Mbed TLS accepts by default.
	generatedPSKBytes = 32
	// maxPSKFile leaves room for blanks around the longest key, also in UTF-16.
	maxPSKFile = 4 << 10
	// maxStunnelIdentity is the longest identity that stunnel accepts with any version of OpenSSL.
	maxStunnelIdentity = 127
)

// setsPSK reports whether the flags of user add or user set supply a pre-shared key.
func setsPSK(c *cli.Context) bool { return c.Bool("generate-psk") || c.IsSet("psk-file") }

// pskChange reads the flags for pre-shared keys. The command generates a key itself, so that no API response
// has to contain it.
func (a *app) pskChange(c *cli.Context, change *view.UserChange) (err error) {
	change.RemovePSK = c.Bool("remove-psk")
	switch generate := c.Bool("generate-psk"); {
	case generate && c.IsSet("psk-file"), change.RemovePSK && setsPSK(c):
		return usagef("pass only one of --generate-psk, --psk-file and --remove-psk")
	case generate && c.Bool("generate"):
		return usagef("--generate and --generate-psk each print one secret: pass one of them now, and the other " +
			"to flotilla user set")
	case c.String("psk-file") == "-" && c.String("password-file") == "-":
		return usagef("--psk-file and --password-file cannot both read stdin")
	case generate:
		key := make([]byte, generatedPSKBytes)
		_, _ = rand.Read(key) // never fails: it ends the process instead
		change.PSK = hex.EncodeToString(key)
	case c.IsSet("psk-file"):
		if change.PSK, err = a.readPSK(c.String("psk-file")); err != nil {
			return failf(exitUsage, "--psk-file: %w", err)
		}
	}
	return nil
}

// readPSK reads one key in hexadecimal from a file, or from stdin for -.
func (a *app) readPSK(file string) (string, error) {
	var text []byte
	var err error
	if file != "-" {
		text, err = textfile.Read(file, maxPSKFile)
	} else if text, err = a.readAll(io.LimitReader(a.in, maxPSKFile)); err == nil {
		text, err = textfile.Decode(text)
	}
	if err != nil {
		return "", err
	}
	key, err := auth.ParsePSK(strings.TrimSpace(string(text)))
	return hex.EncodeToString(key), err
}

// printGeneratedPSK prints the key alone, or as the member psk of the response.
func (ad *admin) printGeneratedPSK(out view.ChangedUser, key string) error {
	if !ad.structured() {
		return ad.app.printSecret(key)
	}
	raw, err := json.Marshal(struct {
		view.ChangedUser
		PSK string `json:"psk"`
	}{out, key})
	return ad.changed(raw, err, "")
}

// readPSKImport parses a psk_file of mosquitto.
func readPSKImport(c *cli.Context, text []byte) (*auth.Imported, error) {
	for _, flag := range []string{"hash", "salt-position", "iterations", "namespace", "salt-encoding", "any-client-id", "groups-column"} {
		if c.IsSet(flag) {
			return nil, fmt.Errorf("--%s cannot be combined with --psk", flag)
		}
	}
	return auth.ImportPSKs(text)
}

// pskImport converts a batch whose hashes are keys.
func pskImport(in view.UserImport) view.PSKImport {
	out := view.PSKImport{Groups: in.Groups, Replace: in.Replace, DryRun: in.DryRun}
	for _, u := range in.Users {
		out.Keys = append(out.Keys, view.UserPSK{Name: u.Name, PSK: u.Hash})
	}
	return out
}

func (a *app) userExport() *cli.Command {
	return &cli.Command{
		Name: "export", Usage: "print the users' pre-shared keys as a secrets file for stunnel",
		Description: "The command prints a line of identity:key for each enabled user of one tenant that has a\n" +
			"key. It leaves out keys that stunnel would refuse, and warns about them; -o json includes\n" +
			"them. It needs the admin role, and the node writes it to the audit log.\n\n" +
			"  flotilla user export --psk > psk.secrets",
		Flags: append(commonFlags(), &cli.BoolFlag{Name: "psk", Usage: "export pre-shared keys in plain text; " +
			"required, because nothing else can be exported"}),
		Action: a.call(0, 0, a.exportPSKs),
	}
}

func (a *app) exportPSKs(ctx context.Context, ad *admin) error {
	if !ad.c.Bool("psk") {
		return usagef("pass --psk to export pre-shared keys; password hashes cannot be exported")
	}
	list, err := ad.api.All(ctx, client.PathPSKs, nil, 0)
	if err != nil {
		return err
	}
	if ad.structured() {
		raw, err := json.Marshal(list)
		return ad.changed(raw, err, "")
	}
	var lines, refused []string
	for _, raw := range list.Items {
		var u view.UserPSK
		if err := json.Unmarshal(raw, &u); err != nil {
			return fmt.Errorf("decode the response: %w", err)
		}
		// One such line would keep stunnel from starting.
		if len(u.PSK) < 2*auth.StrongPSKBytes || len(u.Name) > maxStunnelIdentity {
			refused = append(refused, u.Name)
		} else {
			lines = append(lines, u.Name+":"+u.PSK)
		}
	}
	if len(refused) > 0 {
		warn(a.errOut, "left out %d of %d keys, such as that of %q: stunnel needs a key of at least %d bytes and an "+
			"identity of at most %d", len(refused), len(list.Items), refused[0], auth.StrongPSKBytes, maxStunnelIdentity)
	}
	if len(lines) == 0 {
		warn(a.errOut, "there is no key to export")
		return nil
	}
	return a.printSecret(strings.Join(lines, "\n"))
}
