package main

import (
	"context"
	"encoding/base64"
	"fmt"
	"math"
	"net/url"
	"slices"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

const payloadHelp = "The table shortens payloads. With -o json, the command prints them in base64, with their\n" +
	"properties. It needs the operator role, and is audited.\n\n"

// messageListFlags omit --sort, which would fetch every payload, and --watch, which would flood the audit log.
func messageListFlags(extra ...cli.Flag) []cli.Flag {
	return append(append(commonFlags(), extra...),
		&cli.IntFlag{Name: "limit", Value: 100, Usage: "`N`: maximum number of messages to print; 0 prints all"},
		&cli.BoolFlag{Name: "no-headers", Usage: "omit the header row"})
}

func topicFilterFlag() cli.Flag {
	return &cli.StringFlag{Name: "filter", Usage: "`FILTER`: print only topics that match this topic filter"}
}

// messageList prints the messages of a stream or a queue, or delayed messages.
type messageList[T any] struct {
	name   func(T) string
	stored func(T) view.StoredMessage
	// columns precede those that all stored messages have.
	columns []column[T]
	// lastColumns precede only the payload, so that they move no other column.
	lastColumns []column[T]
	// whole makes the wide table show all of each payload.
	whole bool
}

func (l messageList[T]) print(ctx context.Context, ad *admin, path string, q url.Values) error {
	list, err := ad.list(ctx, path, q, nil)
	if err != nil {
		return err
	}
	shown := 32
	if ad.format == "wide" {
		shown = 256
	}
	ad.columns = math.MaxInt // a shortened ID would be useless
	return printList(ad, list, l.name, slices.Concat(l.columns, []column[T]{
		{"TOPIC", false, func(m T) string { return l.stored(m).Topic }},
		{"QOS", true, func(m T) string { return fmt.Sprint(l.stored(m).QoS) }},
		{"FLOTILLA-ID", true, func(m T) string { return dash(l.stored(m).MessageID) }},
		{"BYTES", true, func(m T) string { return fmt.Sprint(l.stored(m).PayloadBytes) }},
	}, l.lastColumns, []column[T]{
		{"PAYLOAD", false, func(m T) string {
			if l.whole && ad.format == "wide" {
				return wholePayloadCell(l.stored(m))
			}
			return payloadCell(l.stored(m), shown)
		}},
	}))
}

// wholePayloadCell returns a text payload as it is, and any other in base64.
func wholePayloadCell(m view.StoredMessage) string {
	switch payload, err := base64.StdEncoding.DecodeString(m.PayloadBase64); {
	case err != nil || len(payload) == 0:
		return payloadCell(m, 0)
	case utf8.Valid(payload):
		return string(payload)
	}
	return "base64:" + m.PayloadBase64
}

// payloadCell returns the first characters of a text payload, and the size of any other.
func payloadCell(m view.StoredMessage, shown int) string {
	payload, err := base64.StdEncoding.DecodeString(m.PayloadBase64)
	if err != nil || len(payload) == 0 || !utf8.Valid(payload) {
		return fmt.Sprintf("(%d bytes)", m.PayloadBytes)
	}
	text := fmt.Sprintf("%.*s", shown, payload)
	if len(text) < m.PayloadBytes {
		text += "…"
	}
	return text
}
