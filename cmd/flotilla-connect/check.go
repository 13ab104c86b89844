package main

import (
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
	"github.com/flotilla-mqtt/flotilla/internal/connect/sink"
)

// warn prints the warnings about a connector's file, and from now on those of its target.
func (a *app) warn(c loaded) {
	for _, warning := range c.Warnings() {
		a.printWarning(c, warning)
	}
	if warner, ok := c.sink.(sink.Warner); ok {
		warner.OnWarning(func(text string) { a.printWarning(c, text) })
	}
}

func (a *app) printWarning(c loaded, text string) {
	fmt.Fprintf(a.errOut, "warning: %s: %s\n", c.File, text)
}

// check reads all that run would read.
func (a *app) check(ctx context.Context, files []string) error {
	all, problems := a.load(files)
	for _, c := range all {
		a.warn(c)
		if a.online {
			if err := a.probe(ctx, c); err != nil {
				problems = errors.Join(problems, connectorError{c.Name, err})
				continue
			}
		}
		fmt.Fprintf(a.out, "%s: ok\n", c.Name)
	}
	return problems
}

func (a *app) probe(ctx context.Context, c loaded) error {
	defer c.sink.Close()
	ctx = sink.OnUnverified(ctx, func(text string) { fmt.Fprintf(a.errOut, "%s: not verified: %s\n", c.Name, text) })
	ctx = sink.OnAdvice(ctx, func(text string) { a.printWarning(c, c.Name+": "+text) }) // a file may have several connectors
	return service.Probe(ctx, c.Connector, c.sink)
}

// connectorError names its connector on each line.
type connectorError struct {
	name string
	err  error
}

func (e connectorError) Error() string {
	return e.name + ": " + strings.ReplaceAll(e.err.Error(), "\n", "\n"+e.name+": ")
}

func (e connectorError) Unwrap() error { return e.err }
