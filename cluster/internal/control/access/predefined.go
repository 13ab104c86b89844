package access

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state/roster"
	"github.com/flotilla-mqtt/flotilla/router"
)

const (
	// maxTopics bounds the predefined topics of the default tenant, and maxTenantTopics those of any other.
	maxTopics, maxTenantTopics = 10_000, 1000
	// maxTopicBytes bounds one of them, because every node holds all of them in memory.
	maxTopicBytes = 1024
)

// PredefinedTopics returns the predefined MQTT-SN topics in the order of their IDs.
func (k *Keeper) PredefinedTopics(ctx context.Context, stale bool) (topics []view.PredefinedTopic, err error) {
	r, err := k.read(ctx, stale)
	if err != nil {
		return nil, err
	}
	for t := range r.roster.Topics(view.TenantOf(ctx)) {
		topics = append(topics, view.PredefinedTopic{ID: int(t.ID), Topic: t.Topic})
	}
	return topics, nil
}

// SetPredefinedTopic adds a predefined topic, or replaces the one with the same ID.
func (k *Keeper) SetPredefinedTopic(ctx context.Context, want view.PredefinedTopic) (view.ChangedTopic, error) {
	if err := checkPredefined(want.Topic); err != nil {
		return view.ChangedTopic{}, invalid(err)
	}
	var replaced *command.PredefinedTopic
	out, err := k.editTopic(ctx, want, "set", func(r *roster.Roster, t *command.PredefinedTopic) error {
		most := maxTopics
		if t.Tenant != "" {
			most = maxTenantTopics
		}
		if replaced = r.Topic(t.Tenant, t.ID); replaced == nil && r.TopicCountOf(t.Tenant) >= most {
			return view.Refuse(view.CodeLimitExceeded, "the limit of %d predefined topics is reached: one topic with "+
				"%s serves all devices", most, command.ClientIDLevel)
		}
		if replaced == nil {
			return k.host.AdmitStored(int64(len(t.Topic)))
		}
		return nil
	})
	if err == nil && replaced != nil && replaced.Topic != want.Topic {
		out.Warnings = append(out.Warnings, fmt.Sprintf("ID %d meant %q until now: existing subscriptions stay on "+
			"that topic", want.ID, replaced.Topic))
	}
	return out, err
}

// RemovePredefinedTopic removes a predefined topic.
func (k *Keeper) RemovePredefinedTopic(ctx context.Context, id int) (view.ChangedTopic, error) {
	var old *command.PredefinedTopic
	out, err := k.editTopic(ctx, view.PredefinedTopic{ID: id}, "removed",
		func(r *roster.Roster, t *command.PredefinedTopic) error {
			if old = r.Topic(t.Tenant, t.ID); old == nil {
				return view.Refuse(view.CodeNotFound, "there is no predefined topic with the ID %d", id)
			}
			return nil
		})
	if err == nil {
		out.Topic.Topic = old.Topic
	}
	return out, err
}

// editTopic commits a topic if check accepts it. An empty topic removes the ID.
func (k *Keeper) editTopic(ctx context.Context, want view.PredefinedTopic, how string,
	check func(*roster.Roster, *command.PredefinedTopic) error,
) (view.ChangedTopic, error) {
	if want.ID < 1 || want.ID >= math.MaxUint16 {
		return view.ChangedTopic{}, view.Refuse(view.CodeInvalid, "a topic ID must be from 1 to 65534, not %d", want.ID)
	}
	t := command.PredefinedTopic{Tenant: view.TenantOf(ctx), ID: uint16(want.ID), Topic: want.Topic}
	r, err := k.change(ctx, func(r *revision) ([][]byte, error) {
		err := check(&r.roster, &t)
		return [][]byte{command.AppendEditTopics(nil, &command.EditTopics{Topics: []command.PredefinedTopic{t}})}, err
	})
	if err != nil {
		return view.ChangedTopic{}, err
	}
	k.tell(ctx, "topic.changed", how, zap.Int("id", want.ID))
	return view.ChangedTopic{Topic: want, Rollout: k.spread(ctx, r.roster.Revision)}, nil
}

// checkPredefined refuses a topic that no client could use as it is meant.
func checkPredefined(topic string) error {
	if err := router.CheckTopic([]byte(topic), maxTopicBytes, 0); err != nil {
		return fmt.Errorf("a predefined topic must be a topic name of at most %d bytes: %w", maxTopicBytes, err)
	}
	if _, _, shared, _ := router.SplitShare(router.CanonicalFilter(topic)); shared {
		return errors.New("a predefined topic cannot be a shared subscription")
	}
	placeholders := strings.Count(topic, "${")
	if placeholders > 1 || placeholders == 1 && !slices.Contains(strings.Split(topic, "/"), command.ClientIDLevel) {
		return fmt.Errorf("the only placeholder is %s, and it must be one whole level of the topic", command.ClientIDLevel)
	}
	return nil
}
