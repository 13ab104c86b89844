package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/flotilla-mqtt/flotilla/internal/connect/flow"
	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
)

// skip makes dead letters of the oldest messages of a running connector, as long as they fail.
func (a *app) skip(ctx context.Context, args []string) error {
	if a.count < 1 {
		return usage(errors.New("--count: give 1 or more"))
	}
	keys, err := a.loader.LoadMain()
	if err != nil {
		return usage(err)
	}
	if keys.AdminAddr == "none" {
		return usage(errors.New("skip needs the admin address of the instance, and admin_addr is none"))
	}
	name := args[0]
	for n := range a.count {
		skipped, err := requestSkip(ctx, keys.AdminAddr, name, service.SkipToken(keys, name))
		if errors.Is(err, flow.ErrNotFailing) && n > 0 {
			break
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		_, err = fmt.Fprintf(a.out, "%s: message %s on %s is a dead letter: %s\n", name,
			message.Line(skipped.ID), message.Line(skipped.Topic), message.Line(skipped.Reason))
		if err != nil {
			return err
		}
	}
	return nil
}

func requestSkip(ctx context.Context, addr, name, token string) (skipped service.Skipped, err error) {
	route := "http://" + addr + "/skip/" + url.PathEscape(name)
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, route, nil)
	if err != nil {
		return skipped, usage(fmt.Errorf("the admin address %q is not HOST:PORT", addr))
	}
	req.Header.Set(service.SkipHeader, token)
	direct := http.Client{Transport: &http.Transport{DisableKeepAlives: true}} // the instance bounds the wait
	res, err := direct.Do(req)
	if err != nil {
		return skipped, fmt.Errorf("%w\nis an instance running? --admin-addr selects another one", err)
	}
	defer func() { _ = res.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(res.Body, 1<<20))
	switch {
	case err != nil:
		return skipped, err
	case res.StatusCode == http.StatusOK:
		err = json.Unmarshal(body, &skipped)
		return skipped, err
	case res.StatusCode == http.StatusConflict:
		return skipped, flow.ErrNotFailing
	}
	codes := map[int]int{http.StatusForbidden: exitAuth, http.StatusNotFound: exitNotFound}
	return skipped, codedError{errors.New(message.Line(string(body))), cmp.Or(codes[res.StatusCode], exitFailed)}
}
