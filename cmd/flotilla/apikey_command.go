package main

import (
	"context"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/config"
	"github.com/flotilla-mqtt/flotilla/cmd/flotilla/internal/server"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
)

func (a *app) apikeyCommand() *cli.Command {
	ls := listCommand(a, "API keys, without their secrets", client.PathAPIKeys, listFlags(selectFlag()), nil,
		func(k client.APIKey) string { return "apikey/" + k.Name },
		[]column[client.APIKey]{
			{"NAME", false, func(k client.APIKey) string { return k.Name }},
			{"ID", false, func(k client.APIKey) string { return k.ID }},
			{"ROLE", false, func(k client.APIKey) string { return k.Role }},
			{"SCOPES", false, func(k client.APIKey) string { return dash(strings.Join(k.Scopes, ",")) }},
			{"EXPIRES", false, func(k client.APIKey) string { return since(k.ExpiresAt) }},
			{"USED", false, func(k client.APIKey) string { return since(k.LastUsedAt) }},
			{"CREATED", true, func(k client.APIKey) string { return since(&k.CreatedAt) }},
			{"BY", true, func(k client.APIKey) string { return dash(k.CreatedBy) }},
		})
	ls.Description = "USED is the last use that the responding node knows of since it started.\n" +
		"Without --tenant, a cluster-wide key sees the keys of all tenants.\n\n" +
		"  flotilla apikey ls -o wide"
	show := a.showCommand("apikey", client.PathAPIKeys)
	show.Usage = "show one API key in detail"
	return &cli.Command{
		Name: "apikey", Usage: "manage keys for the admin API", Category: categoryAccess,
		Subcommands: []*cli.Command{ls, show, a.apikeyAdd(), a.apikeyRemove(), a.apikeyGenerate(), a.apikeyHash()},
	}
}

func (a *app) apikeyAdd() *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "create an API key and print its secret, which is shown only once", ArgsUsage: "NAME",
		Flags: append(commonFlags(),
			&cli.StringFlag{Name: "role", Usage: "`ROLE`: viewer (read-only), operator (manage clients and messages, " +
				"drain nodes) or admin (everything); required, except with --scope publish"},
			&cli.StringFlag{Name: "scope", Usage: "`SCOPE`: restrict the key to metrics, publish or tenant:NAME; " +
				"publish,tenant:NAME combines the last two"},
			&cli.StringFlag{Name: "expires", Value: "0", Usage: "`TIME`: lifetime of the key, for example " +
				"90d; 0 means that it never expires"}),
		Description: "The first key must have the admin role. Once a key exists, every node requires a key for\n" +
			"every API request, even on loopback. Set the umask so that only you can read the key files.\n\n" +
			"  umask 077\n" +
			"  flotilla apikey add root --role admin > root.key\n" +
			"  flotilla apikey add grafana --role viewer --scope metrics --token-file root.key > grafana.key\n" +
			"  flotilla apikey add billing --scope publish --token-file root.key > billing.key\n" +
			"  export FLOTILLA_TOKEN_FILE=root.key; flotilla status\n\n" +
			"If you cannot reach the admin API on loopback to create the first key, see flotilla apikey\n" +
			"generate --help.",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			ttl, err := config.ParseDuration(ad.c.String("expires"))
			if err != nil {
				return usagef("--expires: %w", err)
			}
			role := ad.c.String("role")
			scopes := strings.FieldsFunc(ad.c.String("scope"), func(r rune) bool { return r == ',' })
			if ad.c.String("scope") != "" && len(scopes) == 0 {
				return usagef("--scope %q: use metrics, publish or tenant:NAME", ad.c.String("scope"))
			}
			if role == "" && slices.Contains(scopes, view.ScopePublish) {
				role = "operator"
			}
			if !strings.Contains(" viewer operator admin ", " "+role+" ") || role == "" {
				return usagef("--role %q: use viewer, operator or admin", role)
			}
			want := client.NewAPIKey{Name: ad.c.Args().First(), Role: role, Scopes: scopes, TTLSeconds: wholeSeconds(ttl)}
			raw, err := ad.api.Raw(ctx, http.MethodPost, client.PathAPIKeys, nil, want)
			if err != nil || ad.format == "json" || ad.format == "yaml" {
				return ad.changed(raw, err, "")
			}
			var k client.APIKey
			if err := json.Unmarshal(raw, &k); err != nil {
				return fmt.Errorf("decode the response: %w", err)
			}
			return a.printSecret(k.Key)
		}),
	}
}

func (a *app) apikeyRemove() *cli.Command {
	return &cli.Command{
		Name: "rm", Usage: "revoke an API key on all nodes", ArgsUsage: "NAME", Flags: append(commonFlags(), yesFlag()),
		Description: "NAME is the key's name or ID. You cannot revoke the last admin key while other keys exist.\n\n" +
			"  flotilla apikey rm grafana",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			name := ad.c.Args().First()
			ad.askFirst(ad.confirm, "Revoke API key %s?", name)
			revoked, err := ad.api.RevokeAPIKey(ctx, name)
			if err != nil {
				return err
			}
			if len(revoked.Pending) > 0 {
				warn(a.errOut, "no confirmation from %s: until a node catches up, the key can still read there",
					strings.Join(revoked.Pending, ", "))
			}
			return ad.said("apikey/" + name + " removed")
		}),
	}
}

func (a *app) apikeyGenerate() *cli.Command {
	return &cli.Command{
		Name: "generate", Usage: "generate a bootstrap key offline, for admin.bootstrap_key_file",
		Description: "Use a bootstrap key if you cannot reach the admin API on loopback. Set\n" +
			"admin.bootstrap_key_file to a file with the key or its hash. The key has the admin role on\n" +
			"each node that has this file. Use it to create API keys for daily work, and keep it in a safe\n" +
			"place: unlike those keys, it works without a quorum, as when you restore a backup or promote\n" +
			"a site.\n\n" +
			"  umask 077\n" +
			"  flotilla apikey generate > first.key\n" +
			"  flotilla apikey hash first.key > first.hash    # admin.bootstrap_key_file: first.hash\n" +
			"  flotilla apikey add root --role admin --token-file first.key -e https://10.0.0.1:8080",
		Action: action(0, 0, func(*cli.Context) error {
			key, err := view.NewKey("bootstrap")
			if err != nil {
				return err
			}
			return a.printSecret(key)
		}),
	}
}

func (a *app) apikeyHash() *cli.Command {
	return &cli.Command{
		Name: "hash", Usage: "print the hash of a key, for admin.bootstrap_key_file", ArgsUsage: "[FILE]",
		Description: "The hash cannot be used to authenticate, so it is safe to store on a node. Without FILE, the\n" +
			"command reads the key from stdin.\n\n" +
			"  flotilla apikey hash first.key > first.hash",
		Action: action(0, 1, func(c *cli.Context) error {
			key, err := a.readKey(c.Args().First())
			if err != nil {
				return err
			}
			if view.KeyID(key) == "" {
				return usagef("the file %w", server.ErrNoKey)
			}
			sum, err := server.KeyHash(key)
			if err != nil {
				return usagef("the file %w", err)
			}
			_, err = fmt.Fprintln(a.out, server.HashPrefix+hex.EncodeToString(sum))
			return err
		}),
	}
}

// readKey reads a key from a file, or from stdin.
func (a *app) readKey(file string) (string, error) {
	if file != "" && file != "-" {
		text, err := server.ReadKeyFile(file)
		if err != nil {
			return "", failf(exitUsage, "%w", err)
		}
		return text, nil
	}
	line, err := a.readLine(a.in)
	if line == "" && err != nil {
		return "", usagef("no key: pass a FILE, or write the key to stdin")
	}
	return textfile.Word([]byte(line))
}
