package admin

import (
	"context"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// These methods of api.Node are served by packages that cluster.Node does not embed.

// ExportPSKs implements api.DeviceAdmin.
func (ad *Admin) ExportPSKs(ctx context.Context, q view.Query) (view.Page[view.UserPSK], error) {
	return ad.access.ExportPSKs(ctx, q)
}

// ImportPSKs implements api.DeviceAdmin.
func (ad *Admin) ImportPSKs(ctx context.Context, in view.PSKImport) (view.ImportedUsers, error) {
	return ad.access.ImportPSKs(ctx, in)
}

// PredefinedTopics implements api.DeviceAdmin.
func (ad *Admin) PredefinedTopics(ctx context.Context, stale bool) ([]view.PredefinedTopic, error) {
	return ad.access.PredefinedTopics(ctx, stale)
}

// SetPredefinedTopic implements api.DeviceAdmin.
func (ad *Admin) SetPredefinedTopic(ctx context.Context, t view.PredefinedTopic) (view.ChangedTopic, error) {
	return ad.access.SetPredefinedTopic(ctx, t)
}

// RemovePredefinedTopic implements api.DeviceAdmin.
func (ad *Admin) RemovePredefinedTopic(ctx context.Context, id int) (view.ChangedTopic, error) {
	return ad.access.RemovePredefinedTopic(ctx, id)
}

// ClientHistory implements api.Timeline.
func (ad *Admin) ClientHistory(ctx context.Context, f view.HistoryFilter) (view.ClientHistory, error) {
	return ad.timeline.ClientHistory(ctx, f)
}

// MessageHistory implements api.Timeline.
func (ad *Admin) MessageHistory(ctx context.Context, f view.HistoryFilter) (view.MessageHistory, error) {
	return ad.timeline.MessageHistory(ctx, f)
}

// PastEvents implements api.Timeline.
func (ad *Admin) PastEvents(ctx context.Context, f view.HistoryFilter) (view.RecentEvents, error) {
	return ad.timeline.PastEvents(ctx, f)
}

// DropHistory implements api.Timeline.
func (ad *Admin) DropHistory(ctx context.Context, f view.DropFilter) (view.DropHistory, error) {
	return ad.timeline.DropHistory(ctx, f)
}

// OpenTrace implements api.Tracer.
func (ad *Admin) OpenTrace(ctx context.Context, q view.TraceQuery, owner string) (view.TraceStream, error) {
	return ad.traces.OpenTrace(ctx, q, owner)
}

// WatchTopics implements api.Tracer.
func (ad *Admin) WatchTopics(ctx context.Context, w view.TopicWatch, owner string) (view.TraceStream, error) {
	return ad.traces.WatchTopics(ctx, w, owner)
}
