package admin

import (
	"context"
	"errors"
	"fmt"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/internal/local"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
	"github.com/flotilla-mqtt/flotilla/router"
)

// reconnectPage is how many shared subscriptions reconnectGroups lists at a time.
const reconnectPage = 1000

// reconnectGroups moves the consumer groups of an earlier stream with this name to the start of the present one. It
// describes each group that cannot read it. A repeat leaves the moved groups where they are.
func (ad *Admin) reconnectGroups(ctx context.Context, name string) (stranded []string, _ error) {
	parts, err := ad.streamPartitions(ctx, name)
	for after, more := "", true; more && err == nil; more = after != "" {
		var shares []view.Share
		shares, after, err = ad.sharesFrom(ctx, after, reconnectPage)
		for i := 0; i < len(shares) && err == nil; i++ {
			s := &shares[i]
			if s.Group == nil || s.Group.Stream != name {
				continue
			}
			var why string
			if why, err = ad.reconnectGroup(ctx, view.QueueRef{Name: s.Name, Filter: s.Filter}, parts); why != "" {
				stranded = append(stranded, fmt.Sprintf("consumer group %.200q cannot read stream %q: %s", s.Name+"/"+s.Filter, name, why))
			}
		}
	}
	return stranded, err
}

// whyUnreadable returns why no rewind lets a consumer group read a stream, or "".
func whyUnreadable(stream *command.StreamConfig, filter string, o command.QueueOptions) string {
	switch {
	case !router.Covers(stream.Filter, filter):
		return "the stream does not store all of its topics, so remove one of the two"
	case stream.Partitions > 1 && keysSpanTopics(o):
		return "its order key needs a stream with one partition, so remove one of the two"
	}
	return ""
}

// reconnectGroup returns why a group cannot read a stream, or "".
func (ad *Admin) reconnectGroup(ctx context.Context, ref view.QueueRef, parts []state.StreamView) (why string, _ error) {
	stream := &parts[0]
	start := &command.GroupStart{Stream: stream.Name, StreamID: stream.ID, Epoch: uint64(ad.Now()), Follows: true}
	for i := range parts { // the offset 1 counts what retention has removed as missed
		start.Positions = append(start.Positions, command.FeedPosition{Timeline: parts[i].End.Timeline, Offset: 1})
	}
	home, err := ad.queueHome(ctx, ref)
	switch {
	case errors.Is(err, view.ErrNotFound):
		return "", nil
	case err != nil || home.Feed == nil || home.Feed.Stream != stream.Name || home.Feed.StreamID == stream.ID:
		return "", err
	}
	if why := whyUnreadable(&stream.Config, ref.Filter, home.Declared.Options); why != "" {
		return why, nil
	}
	if ad.groups.View().FeatureLevel < local.FeatureStreamSuccessors {
		return "move it with flotilla queue rewind, or finish the upgrade", nil
	}
	// The only other result is NoMatch, for a group that was deleted meanwhile.
	_, err = ad.commitQueue(ctx, &command.Queue{Tenant: home.Tenant, Key: home.Filter, Op: command.QueueRewind, Group: start})
	return "", err
}
