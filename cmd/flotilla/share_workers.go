package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/internal/lib/typed"
	"github.com/flotilla-mqtt/flotilla/internal/manifest/effect"
	"github.com/flotilla-mqtt/flotilla/router"
)

// undoTime bounds the removal of a rule after a failure or an interrupt.
const undoTime = 10 * time.Second

func workersFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "workers", Usage: "`USER,...`: add an ACL rule that lets these users, or group:NAME, join the queue and read its topics"}
}

// withWorkers calls apply, which makes change to the queue, and adds the rule that --workers asks for. A command that
// fails leaves no rule.
func (ad *admin) withWorkers(ctx context.Context, ref view.QueueRef, stream string, change view.QueueChange, apply func() error) error {
	if !ad.c.IsSet("workers") {
		return apply()
	}
	rule, err := workersRule(ad.c.StringSlice("workers"))
	if err != nil {
		return err
	}
	if ref.Filter, err = ad.queueFilter(ctx, ref, stream); err != nil {
		return err
	}
	rule.Topics = []string{router.JoinShare(ref.Name, ref.Filter), ref.Filter}
	stored, err := ad.checkWorkersRule(ctx, rule)
	if err != nil {
		return err
	}
	shares, err := ad.api.Shares(ctx, ref.Name, ref.Filter, client.ListOptions{})
	if err != nil {
		return err
	}
	err = ad.reviewTogether(ctx, func(trial *client.Client) {
		if !stored {
			_, _ = trial.CreateRule(ctx, view.NewRule{Rule: rule})
		}
		if len(shares.Items) > 0 {
			_, _ = trial.ChangeQueue(ctx, ref.Name, ref.Filter, change)
		}
	})
	switch {
	case err != nil:
		return err
	case stored:
		return apply()
	case len(shares.Items) > 0 && len(shares.Items[0].Members) > 0:
		return ad.addRuleBefore(ctx, rule, apply)
	}
	if err := apply(); err != nil {
		return err
	}
	if _, err := ad.api.CreateRule(ctx, view.NewRule{Rule: rule}); err != nil {
		return fmt.Errorf("the queue is ready, but adding the rule for its workers failed: %w", err)
	}
	return nil
}

// addRuleBefore adds a rule first, so that the reservation interrupts no member that it names, and removes it if apply fails.
func (ad *admin) addRuleBefore(ctx context.Context, rule view.Rule, apply func() error) error {
	added, err := ad.api.CreateRule(ctx, view.NewRule{Rule: rule})
	if err != nil {
		return err
	}
	if err = apply(); err != nil {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), undoTime)
		defer cancel()
		if _, undo := ad.api.DeleteRule(ctx, added.ID); undo != nil {
			warn(ad.app.errOut, "the rule for the workers may remain (%s): run flotilla acl rm %d", printable(undo.Error()), added.ID)
		}
	}
	return err
}

// workersRule returns the rule for the values of --workers, without its topics.
func workersRule(values []string) (view.Rule, error) {
	rule := view.Rule{Allow: "subscribe"}
	names := typed.Split(strings.Join(values, ","))
	if len(names) == 0 || slices.Contains(names, "") || slices.Contains(names, "group:") { // a rule without names applies to everyone
		return rule, usagef("--workers has an empty name: pass user names, or omit it")
	}
	for _, name := range names {
		if group, ok := strings.CutPrefix(name, "group:"); ok {
			rule.Groups = append(rule.Groups, group)
		} else {
			rule.Users = append(rule.Users, name)
		}
	}
	return rule, nil
}

// checkWorkersRule refuses a rule that would have no effect, and reports whether the ACL has it already.
func (ad *admin) checkWorkersRule(ctx context.Context, rule view.Rule) (stored bool, _ error) {
	list, err := ad.api.Rules(ctx)
	if err != nil {
		return false, err
	}
	if list.Default != "deny" {
		return false, failf(exitGuard, "--workers needs the ACL default deny, but it is %s: "+
			"add rules for all clients, and then run flotilla acl apply --default deny", list.Default)
	}
	denied, err := effect.DeniedWorker(ctx, ad.api, list, rule, rule.Topics[0])
	if err != nil {
		return false, err
	}
	if denied != "" {
		return false, failf(exitGuard, "--workers would have no effect, because %s: remove that rule, "+
			"or allow %q and %q with flotilla acl add --first", denied, rule.Topics[0], rule.Topics[1])
	}
	return slices.ContainsFunc(list.Rules, func(r view.Rule) bool {
		return r.Allow == rule.Allow && len(r.Listeners) == 0 &&
			slices.Equal(r.Users, rule.Users) && slices.Equal(r.Groups, rule.Groups) && slices.Equal(r.Topics, rule.Topics)
	}), nil
}

// queueFilter returns the filter of a queue. Without --filter, it is that of the stream, or of the only queue with the name.
func (ad *admin) queueFilter(ctx context.Context, ref view.QueueRef, stream string) (string, error) {
	if ref.Filter != "" {
		return ref.Filter, nil
	}
	if stream != "" {
		s, err := ad.api.Stream(ctx, stream)
		return s.Filter, err
	}
	list, err := ad.api.Shares(ctx, ref.Name, "", client.ListOptions{})
	switch {
	case err != nil:
		return "", err
	case len(list.Items) == 0:
		return "", failf(exitNotFound, "there is no queue %q", ref.Name)
	case len(list.Items) > 1:
		return "", usagef("several shared subscriptions are named %q: pass --filter", ref.Name)
	}
	return list.Items[0].Filter, nil
}
