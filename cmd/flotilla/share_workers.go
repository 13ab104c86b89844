package main

import (
	"context"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/client"
	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/router"
)

func workersFlag() cli.Flag {
	return &cli.StringSliceFlag{Name: "workers", Usage: "`USER,...`: add an ACL rule that lets these users, or group:NAME, join the queue and read its topics"}
}

// allowWorkers adds the rule that --workers asks for, unless the ACL has it. It comes before the queue is reserved, so
// that its present workers stay.
func (ad *admin) allowWorkers(ctx context.Context, ref view.QueueRef, stream string) error {
	if !ad.c.IsSet("workers") {
		return nil
	}
	rule := view.Rule{Allow: "subscribe"}
	for _, name := range listed(ad.c, "workers") {
		if group, ok := strings.CutPrefix(name, "group:"); ok {
			rule.Groups = append(rule.Groups, group)
		} else {
			rule.Users = append(rule.Users, name)
		}
	}
	if len(rule.Users)+len(rule.Groups) == 0 || slices.Contains(rule.Users, "") { // a rule without names applies to everyone
		return usagef("--workers has an empty name: pass user names, or omit it")
	}
	list, err := ad.api.Rules(ctx)
	if err != nil {
		return err
	}
	if list.Default != "deny" {
		return failf(exitGuard, "--workers needs the ACL default deny, but it is %s: "+
			"add rules for all clients, and then run flotilla acl apply --default deny", list.Default)
	}
	filter, err := ad.queueFilter(ctx, ref, stream)
	if err != nil {
		return err
	}
	rule.Topics = []string{router.JoinShare(ref.Name, filter), filter}
	if slices.ContainsFunc(list.Rules, func(r view.Rule) bool {
		return r.Allow == rule.Allow && len(r.Listeners) == 0 &&
			slices.Equal(r.Users, rule.Users) && slices.Equal(r.Groups, rule.Groups) && slices.Equal(r.Topics, rule.Topics)
	}) {
		return nil
	}
	_, err = ad.api.CreateRule(ctx, view.NewRule{Rule: rule})
	return err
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
