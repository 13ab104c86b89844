package main

import (
	"fmt"
	"runtime"

	"github.com/urfave/cli/v2"

	"github.com/flotilla-mqtt/flotilla/internal/lib/release"
)

func (a *app) versionCommand() *cli.Command {
	return &cli.Command{
		Name: "version", Usage: "print the version", Category: categoryShell,
		Action: action(0, 0, a.printVersion),
	}
}

func (a *app) printVersion(*cli.Context) error {
	_, err := fmt.Fprintf(a.out, "flotilla %s commit %s %s %s/%s\n", version, release.Commit(revision, version),
		runtime.Version(), runtime.GOOS, runtime.GOARCH)
	return err
}
