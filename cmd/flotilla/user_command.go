package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/urfave/cli/v2"
	"golang.org/x/term"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/textfile"
	"github.com/flotilla-mqtt/flotilla/session/auth"
)

func (a *app) userCommand() *cli.Command {
	ls := listCommand(a, "the users stored in the cluster", client.PathUsers, listFlags(selectFlag()), nil,
		func(u view.User) string { return "user/" + u.Name },
		[]column[view.User]{
			{"NAME", false, func(u view.User) string { return u.Name }},
			{"STATE", false, func(u view.User) string { return u.State }},
			{"GROUPS", false, func(u view.User) string { return dash(strings.Join(u.Groups, ",")) }},
			{"SCHEME", false, func(u view.User) string { return u.Scheme }},
			{"PSK", true, func(u view.User) string { return strconv.FormatBool(u.HasPSK) }},
			{"CREATED", true, func(u view.User) string { return since(&u.CreatedAt) }},
			{"UPDATED", true, func(u view.User) string { return since(&u.UpdatedAt) }},
		})
	ls.Description = "  flotilla user ls --filter state=disabled\n  flotilla user ls --filter scheme=imported"
	show := a.showCommand("user", client.PathUsers)
	show.ArgsUsage = "NAME"
	stored := []*cli.Command{ls, show, a.userAdd(), a.userSet(), a.userRemove(), a.userRevoke(), a.userImport(), a.userExport()}
	return &cli.Command{
		Name: "user", Usage: "manage MQTT users, their passwords and their pre-shared keys", Category: categoryAccess,
		Description: "The cluster stores these users. A node authenticates them if its auth.chain " +
			"contains\n{type: builtin}.",
		Subcommands: append(stored, &cli.Command{
			Name: "hash", Usage: "hash a password and print a line for a password file", ArgsUsage: "NAME",
			Description: "The command prompts for the password, or reads it from --password-file or stdin. The printed\n" +
				"hash does not work as a password. Send SIGHUP to a node to reload its password file.\n\n" +
				"  flotilla user hash alice >> users.conf\n" +
				"  flotilla user hash alice --password-file secret.txt",
			Flags: []cli.Flag{
				&cli.StringFlag{Name: "password-file", Usage: "`FILE`: read the password from this file; - reads stdin"},
				&cli.IntFlag{Name: "iterations", DefaultText: strconv.Itoa(auth.DefaultIterations), Usage: "`N`: PBKDF2 iterations for the password hash; 0 " +
					"selects the default"},
			},
			Action: action(1, 1, a.userHash),
		}),
	}
}

// rolloutFlags are on every command that changes users or rules.
func rolloutFlags(extra ...cli.Flag) []cli.Flag {
	return append(append(commonFlags(), extra...), &cli.StringFlag{
		Name: "wait-timeout", Value: "1m", Usage: "`TIME`: how long to wait for all nodes to apply the " +
			"change; it stays committed after a timeout",
	})
}

func userFlags(extra ...cli.Flag) []cli.Flag {
	return rolloutFlags(append([]cli.Flag{
		yesFlag(),
		&cli.StringSliceFlag{Name: "group", Usage: "`NAME[,NAME...]`: the user's groups, for ACL rules; " +
			"may be repeated"},
		&cli.BoolFlag{Name: "generate", Usage: "generate a password and print it; it is shown only once"},
		&cli.StringFlag{Name: "password-file", Usage: "`FILE`: read the password from this file; - reads stdin"},
		&cli.IntFlag{Name: "iterations", DefaultText: strconv.Itoa(auth.DefaultIterations), Usage: "`N`: PBKDF2 iterations for the password hash"},
		&cli.BoolFlag{Name: "generate-psk", Usage: "generate a pre-shared key and print it in hexadecimal"},
		&cli.StringFlag{Name: "psk-file", Usage: "`FILE`: read a pre-shared key in hexadecimal from this file; - reads stdin"},
		&cli.BoolFlag{Name: "disable", Usage: "disable the user, but keep its sessions"},
	}, extra...)...)
}

func (a *app) userAdd() *cli.Command {
	return &cli.Command{
		Name: "add", Usage: "create a user", ArgsUsage: "NAME", Flags: userFlags(),
		Description: "The command prompts for the password, reads it from --password-file or stdin, or generates\n" +
			"one with --generate. A user with a pre-shared key needs no password.\n\n" +
			"  flotilla user add ann --group ops\n" +
			"  flotilla user add sensor-1 --generate > sensor-1.password\n" +
			"  flotilla user add pump-7 --generate-psk > pump-7.psk",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			change, err := a.userChange(ad.c, !ad.c.Bool("generate") && !setsPSK(ad.c))
			if err != nil {
				return err
			}
			a.warnOfSlashes(ad.c.Args().First())
			want := view.NewUser{Name: ad.c.Args().First(), UserChange: change}
			return ad.changeUser(ctx, http.MethodPost, client.PathUsers, want, change.PSK, "added")
		}),
	}
}

func (a *app) userSet() *cli.Command {
	return &cli.Command{
		Name: "set", Usage: "change a user's password, pre-shared key or groups, or disable the user", ArgsUsage: "NAME",
		Flags: userFlags(
			&cli.BoolFlag{Name: "enable", Usage: "enable a disabled user"},
			&cli.BoolFlag{Name: "no-groups", Usage: "remove the user from all groups"},
			&cli.BoolFlag{Name: "remove-psk", Usage: "remove the user's pre-shared key"},
			&cli.BoolFlag{Name: "ask-password", Usage: "prompt for a new password"}),
		Description: "Disabling a user closes its connections. Changing the password does not. Changing or\n" +
			"removing the pre-shared key closes those that use it. --group replaces all of the user's\ngroups.\n\n" +
			"  flotilla user set ann --disable\n" +
			"  flotilla user set ann --group ops,night",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			change, err := a.userChange(ad.c, ad.c.Bool("ask-password"))
			if err != nil {
				return err
			}
			if change == (view.UserChange{}) {
				return usagef("nothing to change: pass a password, a pre-shared key, groups, --disable or --enable")
			}
			path := client.One(client.PathUsers, ad.c.Args().First())
			return ad.changeUser(ctx, http.MethodPatch, path, change, change.PSK, "changed")
		}),
	}
}

// userChange reads the flags of add and set. ask says that a password is wanted without a file, too.
func (a *app) userChange(c *cli.Context, ask bool) (change view.UserChange, err error) {
	ask = ask || c.IsSet("password-file")
	switch {
	case ask && c.Bool("generate"):
		return change, usagef("--generate cannot be combined with a password of your own")
	case !ask && c.IsSet("iterations"):
		return change, usagef("--iterations applies only to a password that you supply")
	case c.Bool("disable") && c.Bool("enable"):
		return change, usagef("--disable and --enable cannot be combined")
	case c.IsSet("group") && c.Bool("no-groups"):
		return change, usagef("--group and --no-groups cannot be combined")
	case c.IsSet("group"):
		change.Groups = new(listed(c, "group"))
	case c.Bool("no-groups"):
		change.Groups = &[]string{}
	}
	if c.Bool("disable") || c.Bool("enable") {
		change.Disabled = new(c.Bool("disable"))
	}
	if err := a.pskChange(c, &change); err != nil {
		return change, err
	}
	if change.Generate = c.Bool("generate"); ask {
		change.Hash, err = a.newHash(c)
	}
	return change, err
}

func (ad *admin) changeUser(ctx context.Context, method, path string, in any, psk, done string) error {
	var out view.ChangedUser
	raw, err := ad.exchange(ctx, method, path, nil, in, &out)
	if err != nil {
		return err
	}
	switch {
	case ad.c.Bool("generate-psk"):
		err = ad.printGeneratedPSK(out, psk)
	case out.Password != "" && !ad.structured():
		err = ad.app.printSecret(out.Password)
	default:
		err = ad.changed(raw, nil, "user/"+printable(ad.c.Args().First())+" "+done)
	}
	if err != nil {
		return err
	}
	return ad.awaitRollout(ctx, out.Rollout)
}

// awaitRollout returns when each node decides by a change, or has lost its lease.
func (ad *admin) awaitRollout(ctx context.Context, r view.Rollout) error {
	for _, w := range r.Warnings {
		warn(ad.app.errOut, "%s", w)
	}
	if len(r.Pending) == 0 {
		return nil
	}
	return ad.awaitChange(ctx, "confirmation or lease expiry of "+strings.Join(r.Pending, ", "), func() bool {
		now, err := ad.api.Rollout(ctx)
		return err == nil && !slices.ContainsFunc(now.Pending, func(id string) bool { return slices.Contains(r.Pending, id) })
	})
}

// changePoll is how often a command looks whether its change is complete.
const changePoll = 200 * time.Millisecond

// awaitChange waits for the rest of a change that is committed.
func (ad *admin) awaitChange(ctx context.Context, what string, done func() bool) error {
	if !ad.c.Bool("quiet") {
		fmt.Fprintf(ad.app.errOut, "flotilla: committed; waiting for the %s\n", what)
	}
	for end := time.Now().Add(ad.patience); time.Now().Before(end); {
		if done() {
			return nil
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(changePoll):
		}
	}
	return failf(exitTimeout, "the change is committed, but the command timed out waiting for the %s", what)
}

func (a *app) userRemove() *cli.Command {
	return &cli.Command{
		Name: "rm", Usage: "delete a user and its sessions", ArgsUsage: "NAME", Flags: rolloutFlags(yesFlag()),
		Description: "The broker discards the messages queued for the user's sessions, and does not publish their\n" +
			"will messages. To keep the sessions, use flotilla user set NAME --disable instead.\n\n" +
			"  flotilla user rm ann",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error {
			name := ad.c.Args().First()
			ad.askFirst(ad.confirm, "Delete user %s and all of its sessions?", name)
			var out view.ChangedUser
			path := client.One(client.PathUsers, name)
			raw, err := ad.exchange(ctx, http.MethodDelete, path, nil, nil, &out)
			if err == nil && out.User != nil {
				err = ad.awaitChange(ctx, "deletion of the user's sessions", func() bool {
					_, err := ad.exchange(ctx, http.MethodGet, path, nil, nil, out.User)
					p, refused := errors.AsType[*view.Problem](err)
					return refused && p.Code == view.CodeNotFound || out.User.State != view.UserRemoving
				})
			}
			return ad.changed(raw, err, "user/"+printable(name)+" removed")
		}),
	}
}

// maxPasswordFile bounds a file with a password: MQTT has no longer ones.
const maxPasswordFile = 64 << 10

func (a *app) userHash(c *cli.Context) error {
	hash, err := a.newHash(c)
	if err != nil {
		return err
	}
	a.warnOfSlashes(c.Args().First())
	_, err = fmt.Fprintf(a.out, "%s:%s\n", c.Args().First(), hash)
	return err
}

// newHash reads the password of a user and returns its verifier. The password never leaves this process.
func (a *app) newHash(c *cli.Context) (string, error) {
	if err := auth.CheckName(c.Args().First()); err != nil {
		return "", &codedError{code: exitUsage, err: err}
	}
	password, err := a.newPassword(c.String("password-file"))
	if err != nil {
		return "", err
	}
	if len(password) == 0 {
		return "", usagef("the password is empty")
	}
	if len(bytes.TrimSpace(password)) != len(password) {
		warn(a.errOut, "the password begins or ends with whitespace, which is part of it; some shells add "+
			"a trailing space when they write a file")
	}
	hash, err := auth.Hash(password, c.Int("iterations"))
	if err != nil {
		return "", &codedError{code: exitUsage, err: err}
	}
	return hash, nil
}

// newPassword reads a password once from a file, or twice from a terminal.
func (a *app) newPassword(file string) ([]byte, error) {
	switch {
	case file != "" && file != "-":
		b, err := textfile.Bytes(file, maxPasswordFile)
		if err != nil {
			return nil, failf(exitUsage, "--password-file: %w", err)
		}
		return textfile.Secret(b), nil
	case file == "-" || !terminal(a.in):
		line, err := a.readLine(a.in)
		if line == "" && err != nil {
			return nil, usagef("no password: pass --password-file FILE, or write the password to stdin")
		}
		return textfile.Secret([]byte(line)), nil
	}
	first, err := a.ask("password: ")
	if err != nil {
		return nil, err
	}
	second, err := a.ask("repeat password: ")
	if err != nil {
		return nil, err
	}
	if !bytes.Equal(first, second) {
		return nil, usagef("the passwords do not match")
	}
	return first, nil
}

func (a *app) userRevoke() *cli.Command {
	return &cli.Command{
		Name: "revoke", Usage: "revoke all tokens (JWTs) issued to a user so far", ArgsUsage: "NAME", Flags: banFlags(),
		Description: "The broker closes connections that logged in with these tokens. Tokens issued later still\n" +
			"work. The revocation appears in flotilla ban ls. Set --ttl so that it lasts until the last\n" +
			"revoked token has expired.\n\n" +
			"  flotilla user revoke idp-ann --ttl 24h",
		Action: a.call(1, 1, func(ctx context.Context, ad *admin) error { return ad.ban(ctx, "tokens:") }),
	}
}

// ask prompts for a password and reads it from the terminal without echo.
func (a *app) ask(prompt string) ([]byte, error) {
	fmt.Fprint(a.errOut, prompt)
	defer fmt.Fprintln(a.errOut)
	fd := int(a.in.(*os.File).Fd()) // newPassword has checked that it is a terminal
	if state, err := term.GetState(fd); err == nil {
		defer func() { _ = term.Restore(fd, state) }() // an interrupted read leaves the echo off
	}
	line, err := a.awaitInput(func() ([]byte, error) { return term.ReadPassword(fd) })
	if err != nil {
		return nil, failf(exitFailed, "read the password: %w", err)
	}
	return line, nil
}
