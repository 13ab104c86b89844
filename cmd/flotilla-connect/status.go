package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/service"
)

func (a *app) status(ctx context.Context, _ []string) error {
	status, err := a.askStatus(ctx)
	if err != nil {
		return err
	}
	if a.output == "json" {
		err = a.printJSON(status)
	} else {
		err = printStatus(a.out, status.Connectors)
	}
	switch {
	case status.ReloadError != "":
		return fmt.Errorf("the last reload failed, so the previous configuration is still in use:\n%s",
			status.ReloadError)
	case !status.Ready():
		return errors.New("not every connector is running")
	}
	return err
}

func (a *app) askStatus(ctx context.Context) (status service.Status, err error) {
	addr := a.loader.AdminAddr
	if addr == "" {
		a.loader.SkipSecrets = true
		keys, err := a.loader.LoadMain()
		if err != nil {
			return status, usage(err)
		}
		addr = keys.AdminAddr
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/status", nil)
	if _, _, badAddr := net.SplitHostPort(addr); err != nil || badAddr != nil {
		return status, usage(fmt.Errorf("the admin address %q is not HOST:PORT", addr))
	}
	direct := http.Client{Timeout: 10 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	res, err := direct.Do(req)
	if err != nil {
		return status, fmt.Errorf("%w\nis an instance running? --admin-addr selects another one", err)
	}
	defer res.Body.Close()
	if json.NewDecoder(res.Body).Decode(&status) != nil || status.Connectors == nil {
		return status, fmt.Errorf("%s is not a flotilla-connect instance: it returned %s", addr, res.Status)
	}
	return status, nil
}

func printStatus(w io.Writer, rows []service.Row) error {
	table := tabwriter.NewWriter(w, 0, 0, 2, ' ', 0)
	fmt.Fprintln(table, "NAME\tSTATE\tAGE\tRATE\tSTORED\tDEAD\tERROR")
	for _, r := range rows {
		note := r.Error
		switch {
		case note != "":
		case len(r.Emptying) > 0:
			note = "(still reads " + strings.Join(r.Emptying, ", ") + ": see the key leave)"
		case r.WindowFull:
			note = "(the window is full: more sessions may be faster)"
		}
		age := time.Duration(r.AgeSeconds) * time.Second
		fmt.Fprintf(table, "%s\t%s\t%s\t%.0f/s\t%d\t%d\t%s\n", r.Name, r.State, age, r.Rate, r.Stored, r.Dead, note)
	}
	return table.Flush()
}
