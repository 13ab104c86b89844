package client

import (
	"context"
	"net/http"
	"strconv"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// PublishBatch publishes up to 1,000 messages in order, and returns one result for each. A message that fails
// does not stop the others, and is not an error: check the Problem of each result.
func (c *Client) PublishBatch(ctx context.Context, messages []Message) ([]PublishResult, error) {
	if messages == nil {
		messages = []Message{} // the API rejects null
	}
	list, err := call[List[PublishResult]](ctx, c, http.MethodPost, PathMessages, nil, messages)
	return list.Items, err
}

// Retained lists retained messages without their payloads. A filter that is not empty selects their topics.
func (c *Client) Retained(ctx context.Context, filter string, o ListOptions) (List[Retained], error) {
	return listOf[Retained](ctx, c, PathRetained, o, params("filter", filter))
}

// SearchRetained is Retained for the topics that contain text, in upper or lower case.
func (c *Client) SearchRetained(ctx context.Context, filter, text string, o ListOptions) (List[Retained], error) {
	return listOf[Retained](ctx, c, PathRetained, o, params("filter", filter, "text", text))
}

// RetainedMessage returns the retained message of a topic.
func (c *Client) RetainedMessage(ctx context.Context, topic string) (RetainedMessage, error) {
	return get[RetainedMessage](ctx, c, One(PathRetained, topic))
}

// DeleteRetained deletes the retained messages that match a filter. If the result has More, call it again.
func (c *Client) DeleteRetained(ctx context.Context, filter string, dryRun bool) (Deleted, error) {
	q := params("filter", filter, "dry_run", strconv.FormatBool(dryRun), "partial", "true")
	return call[Deleted](ctx, c, http.MethodDelete, PathRetained, q, nil)
}

// Topics lists one level of the tree of retained topics. prefix ends with a slash, or is empty for the top.
func (c *Client) Topics(ctx context.Context, prefix string, o ListOptions) (List[view.TopicEntry], error) {
	return listOf[view.TopicEntry](ctx, c, "/api/v1/topics", o, params("prefix", prefix))
}

// ExplainTopic explains how a publish is routed. With a user name or a client ID, it also evaluates the ACL.
func (c *Client) ExplainTopic(ctx context.Context, topic, user, clientID string) (TopicExplanation, error) {
	q := params("user", user, "client", clientID)
	return call[TopicExplanation](ctx, c, http.MethodGet, One(PathExplain+"/topic", topic), q, nil)
}
