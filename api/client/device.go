package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// Paths of the pre-shared keys and of the predefined MQTT-SN topics.
const (
	PathPSKs             = "/api/v1/psks"
	PathPredefinedTopics = "/api/v1/sn/topics"
)

// ExportPSKs lists the pre-shared keys of the enabled users. It needs the admin role, and is audited. A page
// can be empty although another one follows.
func (c *Client) ExportPSKs(ctx context.Context, o ListOptions) (List[view.UserPSK], error) {
	return listOf[view.UserPSK](ctx, c, PathPSKs, o, nil)
}

// ImportPSKs stores pre-shared keys, and creates the users that do not exist.
func (c *Client) ImportPSKs(ctx context.Context, in view.PSKImport) (view.ImportedUsers, error) {
	return call[view.ImportedUsers](ctx, c, http.MethodPost, PathPSKs+"/import", nil, in)
}

// PredefinedTopics lists the predefined MQTT-SN topics.
func (c *Client) PredefinedTopics(ctx context.Context, o ListOptions) (List[view.PredefinedTopic], error) {
	return listOf[view.PredefinedTopic](ctx, c, PathPredefinedTopics, o, nil)
}

// SetPredefinedTopic adds a predefined topic, or replaces the one with the same ID.
func (c *Client) SetPredefinedTopic(ctx context.Context, t view.PredefinedTopic) (view.ChangedTopic, error) {
	return call[view.ChangedTopic](ctx, c, http.MethodPost, PathPredefinedTopics, nil, t)
}

// DeletePredefinedTopic removes a predefined topic.
func (c *Client) DeletePredefinedTopic(ctx context.Context, id int) (view.ChangedTopic, error) {
	return call[view.ChangedTopic](ctx, c, http.MethodDelete, One(PathPredefinedTopics, strconv.Itoa(id)), nil, nil)
}
