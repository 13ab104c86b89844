package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/manifest/effect"
)

// Every request that changes something passes through review, so no command predicts its own effects or can forget to.

// reviewTime bounds all predictions of a command on a terminal, so that the prompt also appears during an outage.
const reviewTime = 10 * time.Second

// addGuardFlags gives --require-yes to the API commands that have --yes.
func addGuardFlags(commands []*cli.Command) {
	for _, c := range commands {
		_, confirms := takesValue(c.Flags, "yes")
		if _, callsAPI := takesValue(c.Flags, "endpoint"); confirms && callsAPI {
			c.Flags = append(slices.Clip(c.Flags), requireYesFlag())
		}
		addGuardFlags(c.Subcommands)
	}
}

func requireYesFlag() cli.Flag {
	return &cli.BoolFlag{Name: "require-yes", EnvVars: []string{"FLOTILLA_REQUIRE_YES"}, Usage: "also require confirmation " +
		"for a change that only affects access or connections; one that deletes always needs it"}
}

// reviewer is the state of a command's reviews.
type reviewer struct {
	// prompt is asked once, after the effects of the next change. It may be nil.
	prompt func() error
	// last is the change that was reviewed last. A command repeats a request to continue long work.
	last  view.Change
	spent time.Duration
	// along has the changes that count together with the one under review.
	along []view.Change
	// confirmed means that the operator has accepted all changes of the command.
	confirmed bool
}

// askFirst makes the next change wait for a confirmation, such as ad.confirm.
func (ad *admin) askFirst(confirm func(string) error, format string, args ...any) {
	ad.reviewer.prompt = func() error { return confirm(fmt.Sprintf(format, args...)) }
}

// review names the effects of a change on stderr, and returns an error if the change must not be sent. A change needs
// confirmation if it deletes something or its effects are unknown, and with --require-yes if it has any effect.
func (ad *admin) review(ctx context.Context, change view.Change) error {
	r, dryRun := &ad.reviewer, ad.c.Bool("dry-run")
	route := change
	route.Path, _, _ = strings.Cut(change.Path, "?")
	known, harmless := effect.Classify(change)
	if (!known || harmless) && r.prompt == nil || r.confirmed || !dryRun && (ad.c.Bool("yes") || isDryRun(change)) || reflect.DeepEqual(route, r.last) {
		return nil
	}
	strict, script, prompt := ad.c.Bool("require-yes"), !terminal(ad.app.in), r.prompt
	r.last, r.prompt = route, nil
	effects, err := ad.predict(ctx, change, strict || script || dryRun)
	if ctx.Err() != nil {
		return context.Cause(ctx)
	}
	code := exitCode(err)
	switch refused := code == exitNotFound || code == exitUsage || code == exitAuth || code == exitUnreachable; {
	case err == nil, refused && dryRun: // the dry run reports the same error
	case refused && (script || strict || prompt == nil):
		return err
	default:
		warn(ad.app.errOut, "the effects are unknown: %s", printable(err.Error()))
	}
	guarded := err != nil
	affects := len(effects) > 0 || guarded
	for _, e := range effects {
		fmt.Fprintln(ad.app.errOut, "flotilla: effect:", printable(e.Text))
		guarded = guarded || e.Destructive && e.Kind != view.ClientsDisconnected || strict
	}
	switch {
	case dryRun:
		return nil
	case guarded && script:
		return errUnconfirmed()
	case prompt != nil:
		err = prompt()
	case guarded:
		err = ad.insist("Proceed?")
	default:
		return nil
	}
	r.confirmed = err == nil && affects && !script
	return err
}

// reviewAll reviews the first change of each of n calls, and sends none. The command then needs no further review, and
// so cannot stop for one after it has changed something.
func (ad *admin) reviewAll(n int, call func(trial *admin, i int) error) error {
	trial, withheld := *ad, errors.New("withheld")
	trial.api = ad.api.Reviewing(func(ctx context.Context, change view.Change) error { return cmp.Or(ad.review(ctx, change), withheld) })
	for i := range n {
		if err := call(&trial, i); !errors.Is(err, withheld) {
			return err
		}
	}
	ad.reviewer.confirmed = true
	return nil
}

// reviewTogether reviews the changes of some calls as one, and sends none. The command then needs no further review.
func (ad *admin) reviewTogether(ctx context.Context, calls func(trial *client.Client)) error {
	var changes []view.Change
	calls(ad.api.Reviewing(func(_ context.Context, change view.Change) error {
		changes = append(changes, change)
		return errors.New("withheld")
	}))
	if len(changes) == 0 {
		return nil
	}
	ad.reviewer.along = changes[1:]
	err := ad.review(ctx, changes[0])
	ad.reviewer.along, ad.reviewer.confirmed = nil, err == nil
	return err
}

func errUnconfirmed() error {
	return &codedError{
		code: exitGuard, err: errors.New("nothing was changed: this needs confirmation, and stdin is not a terminal"),
		hint: "add --yes to confirm",
	}
}

// predict asks the cluster. Unless the result is required, it gives up when the command has spent reviewTime on that.
func (ad *admin) predict(ctx context.Context, change view.Change, required bool) ([]view.Effect, error) {
	if !required {
		if ad.reviewer.spent >= reviewTime {
			return nil, errors.New("predicting them takes too long")
		}
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, reviewTime-ad.reviewer.spent)
		defer cancel()
		defer func(start time.Time) { ad.reviewer.spent += time.Since(start) }(time.Now())
	}
	answers, err := effect.Ask(ctx, ad.api, append([]view.Change{change}, ad.reviewer.along...)...)
	if err != nil {
		return nil, err
	}
	var effects []view.Effect
	for _, a := range answers {
		effects = append(effects, a.Effects...)
	}
	return effects, nil
}

func isDryRun(change view.Change) bool {
	var body struct {
		DryRun bool `json:"dry_run"`
	}
	_, query, _ := strings.Cut(change.Path, "?")
	q, _ := url.ParseQuery(query) // the client has encoded it
	return q.Get("dry_run") == "true" || json.Unmarshal(change.Body, &body) == nil && body.DryRun
}
