package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/acl"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

const userImportHelp = `FILE is a Flotilla password file, a mosquitto password_file or dynamic-security.json, or an
EMQX export in CSV or JSON. Users keep their passwords. Without --replace, the command
leaves existing users unchanged, so you can repeat an interrupted import. It warns about
every column that it does not import; use --dry-run to see the warnings first.

With --psk, FILE is a mosquitto psk_file. Existing users get the keys and keep their
passwords; the other users are created without a password.

  flotilla user import users.conf
  flotilla user import /etc/mosquitto/passwd --group devices
  flotilla user import dynamic-security.json --dry-run
  flotilla user import emqx.csv --hash sha256 --salt-position suffix
  flotilla user import /etc/mosquitto/psk_file --psk`

func (a *app) userImport() *cli.Command {
	return &cli.Command{
		Name: "import", Usage: "import users from a Flotilla, mosquitto or EMQX file", ArgsUsage: "FILE", Description: userImportHelp,
		Flags: rolloutFlags(yesFlag(),
			&cli.StringSliceFlag{Name: "group", Usage: "`NAME[,NAME...]`: groups for the new users; may be repeated"},
			&cli.BoolFlag{Name: "groups-column", Usage: "also put new users into the groups in the column groups of a CSV or JSON list"},
			&cli.BoolFlag{Name: "replace", Usage: "overwrite the passwords of existing users, or with --psk their keys"},
			&cli.BoolFlag{Name: "psk", Usage: "import pre-shared keys from lines of identity:key"},
			&cli.BoolFlag{Name: "skip-bad", Usage: "skip invalid entries and import the rest"},
			&cli.BoolFlag{Name: "dry-run", Usage: "validate and count the users without importing them"},
			&cli.StringFlag{Name: "hash", Usage: "`ALGORITHM`: EMQX hash algorithm: plain, md5, sha, " +
				"sha256, sha512, bcrypt, or a PBKDF2 variant such as pbkdf2-sha256"},
			&cli.StringFlag{Name: "salt-position", Usage: "`POSITION`: EMQX salt position: prefix, suffix or disable"},
			&cli.IntFlag{Name: "iterations", Usage: "`N`: EMQX iteration count for PBKDF2"},
			&cli.StringFlag{Name: "namespace", Usage: "`NAME`: import only this EMQX namespace, into " +
				"--tenant; '' selects users without a namespace"},
			&cli.StringFlag{Name: "salt-encoding", Usage: "`ENCODING`: salt encoding of mosquitto-go-auth: " +
				"base64 or utf-8"},
			&cli.BoolFlag{Name: "any-client-id", Usage: "import dynamic-security.json users that are bound " +
				"to a client ID, and drop the binding"}),
		Action: a.call(1, 1, a.importUsers),
	}
}

const (
	// importedAtOnce is how many users one request of an import has.
	importedAtOnce = 2000
	// maxImportBytes bounds the file of an import. It fits the most users that a cluster can have.
	maxImportBytes = 1 << 30
)

// importBatch has the users that one request can store: they have the same groups and state.
type importBatch struct {
	view.UserImport
	disabled bool
}

func (a *app) importUsers(ctx context.Context, ad *admin) error {
	im, err := a.readImport(ad.c)
	if err != nil {
		return err
	}
	sum, err := ad.sendImports(ctx, a.importBatches(ad.c, im), len(im.Users))
	if err != nil {
		return err
	}
	if len(im.Groups)+len(im.Disabled) > 0 && sum.Kept+sum.Replaced > 0 {
		warn(a.errOut, "%d users already existed and keep their groups and state: compare flotilla user ls "+
			"with the file",
			sum.Kept+sum.Replaced)
	}
	what := "users"
	if ad.c.Bool("psk") {
		what = "keys"
	}
	line := fmt.Sprintf("%s: %d added, %d replaced, %d kept", what, sum.Added, sum.Replaced, sum.Kept)
	if ad.c.Bool("dry-run") {
		line += " (dry run: nothing was changed)"
	}
	raw, err := json.Marshal(sum)
	if err := ad.changed(raw, err, line); err != nil || ad.c.Bool("dry-run") {
		return err
	}
	return ad.awaitRollout(ctx, sum.Rollout)
}

// sendImports stores the batches in order. After a failure or an interrupt it prints what is stored.
func (ad *admin) sendImports(ctx context.Context, batches []*importBatch, total int) (sum view.ImportedUsers, err error) {
	err = ad.reviewAll(len(batches), func(trial *admin, i int) error {
		_, err := trial.sendImport(ctx, batches[i])
		return err
	})
	if err != nil {
		return sum, err
	}
	progress := importProgress{ad: ad, what: "users", total: total, printed: time.Now()}
	defer progress.erase()
	for _, batch := range batches {
		// A node that falls behind the control group's log needs a snapshot of all users, so wait for it.
		if len(sum.Pending) > 0 && !batch.DryRun {
			progress.erase()
			if err := ad.awaitRollout(ctx, view.Rollout{Revision: sum.Revision, Pending: sum.Pending}); err != nil {
				warn(ad.app.errOut, "%s", importStatement(sum, view.ImportProgress{}, nil, total))
				return sum, err
			}
		}
		out, err := ad.sendImport(ctx, batch)
		if err != nil {
			if progress.erase(); !batch.DryRun {
				warn(ad.app.errOut, "%s", importStatement(sum, progressOfFailure(err, len(batch.Users)), batch.Users, total))
			}
			return sum, err
		}
		sum.Added, sum.Replaced, sum.Kept = sum.Added+out.Added, sum.Replaced+out.Replaced, sum.Kept+out.Kept
		if out.Revision >= sum.Revision {
			sum.Rollout = out.Rollout
		}
		progress.show(sum.Added + sum.Replaced + sum.Kept)
	}
	return sum, nil
}

// sendImport stores a batch. The import route would create an active user, so a disabled one is created by itself.
func (ad *admin) sendImport(ctx context.Context, b *importBatch) (view.ImportedUsers, error) {
	if ad.c.Bool("psk") {
		return ad.api.ImportPSKs(ctx, pskImport(b.UserImport))
	}
	if b.disabled && !b.DryRun {
		u := b.Users[0]
		want := view.NewUser{Name: u.Name, UserChange: view.UserChange{Hash: u.Hash, Disabled: new(true)}}
		if len(b.Groups) > 0 {
			want.Groups = &b.Groups
		}
		var out view.ChangedUser
		_, err := ad.exchange(ctx, http.MethodPost, client.PathUsers, nil, want, &out)
		if p, refused := errors.AsType[*view.Problem](err); !refused || p.Code != view.CodeConflict {
			return view.ImportedUsers{Added: 1, Rollout: out.Rollout}, err
		}
		if _, err := ad.exchange(ctx, http.MethodGet, client.One(client.PathUsers, u.Name), nil, nil, new(view.User)); err != nil {
			return view.ImportedUsers{}, err // the conflict was not with an existing user
		}
	}
	return ad.api.ImportUsers(ctx, b.UserImport)
}

// importBatches sorts users into requests. Each disabled user gets its own.
func (a *app) importBatches(c *cli.Context, im *auth.Imported) (batches []*importBatch) {
	var common []string
	if c.IsSet("group") {
		common = listed(c, "group")
	}
	open, warned := map[string]*importBatch{}, map[string]bool{}
	for _, u := range im.Users {
		groups := slices.Clone(common)
		for _, g := range im.Groups[u.Name] {
			if err := acl.CheckGroups([]string{g}); err == nil {
				groups = append(groups, g)
			} else if !warned[g] {
				warned[g] = true
				warn(a.errOut, "a group is not imported, and flotilla acl import lists its members by name: %v", err)
			}
		}
		key := fmt.Sprintf("%q", groups)
		b := open[key]
		if b == nil || len(b.Users) == importedAtOnce || im.Disabled[u.Name] {
			b = &importBatch{view.UserImport{Groups: groups, Replace: c.Bool("replace"), DryRun: c.Bool("dry-run")}, im.Disabled[u.Name]}
			if batches = append(batches, b); !b.disabled {
				open[key] = b
			}
		}
		b.Users = append(b.Users, view.HashedUser(u))
	}
	return batches
}

// readImport reads the file of an import, and names its bad entries and everything that is not imported.
func (a *app) readImport(c *cli.Context) (*auth.Imported, error) {
	opt := auth.ImportOptions{
		Scheme:       auth.EMQXScheme{Hash: c.String("hash"), Salt: c.String("salt-position"), Iterations: c.Int("iterations")},
		SaltEncoding: c.String("salt-encoding"), AnyClientID: c.Bool("any-client-id"), GroupsColumn: c.Bool("groups-column"),
	}
	if c.IsSet("namespace") {
		if opt.Namespace = new(c.String("namespace")); *opt.Namespace != "" && !c.IsSet("tenant") {
			return nil, usagef("--namespace needs --tenant to select the tenant for these users")
		}
	}
	file := c.Args().First()
	text, err := textfile.Read(file, maxImportBytes)
	if err != nil {
		return nil, failf(exitUsage, "%w", err)
	}
	var im *auth.Imported
	if c.Bool("psk") {
		im, err = readPSKImport(c, text)
	} else {
		im, err = auth.ImportWith(text, opt)
	}
	if errors.Is(err, auth.ErrScheme) {
		return nil, usagef("%s: %w: pass --hash with --salt-position or --iterations, matching "+
			"password_hash_algorithm in EMQX", file, err)
	} else if err != nil {
		return nil, failf(exitUsage, "%s: %w", file, err)
	}
	for _, w := range im.Warnings {
		warn(a.errOut, "%s: %s", file, w)
	}
	for _, problem := range im.Problems {
		warn(a.errOut, "%s: %v", file, problem)
	}
	bad := fmt.Sprintf("%s: %d of %d entries cannot be used", file, im.Bad, im.Bad+len(im.Users))
	if im.Bad > 0 && !c.Bool("skip-bad") || len(im.Users) == 0 {
		refusal := &codedError{code: exitUsage, err: errors.New(bad + ", so nothing was imported")}
		if len(im.Users) > 0 {
			refusal.hint = "fix them, or skip them with --skip-bad"
		}
		return nil, refusal
	} else if im.Bad > 0 {
		warn(a.errOut, "%s and were skipped", bad)
	}
	if im.Superusers > 0 {
		warn(a.errOut, "is_superuser is not imported (%d have it): add an ACL rule for these users", im.Superusers)
	}
	names := make([]string, len(im.Users))
	for i, u := range im.Users {
		names[i] = u.Name
	}
	a.warnOfSlashes(names...)
	return im, nil
}

// warnOfSlashes warns of user names for which ${username} matches nothing.
func (a *app) warnOfSlashes(names ...string) {
	names = slices.DeleteFunc(names, func(name string) bool { return !strings.Contains(name, "/") })
	if len(names) == 0 {
		return
	}
	who := fmt.Sprintf("the user name %q has", names[0])
	if len(names) > 1 {
		who = fmt.Sprintf("%d user names, such as %q, have", len(names), names[0])
	}
	warn(a.errOut, "%s a slash, so rules with ${username} or %%u neither allow nor deny anything for it: "+
		"list its topics explicitly in a rule", who)
}
