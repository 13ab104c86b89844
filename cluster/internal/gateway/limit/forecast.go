package limit

import (
	"fmt"
	"regexp"
	"strings"
	"time"
	"unicode"

	"github.com/flotilla-mqtt/flotilla/cluster/internal/local/alarm"
	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

const (
	day = 24 * time.Hour
	// The alarm disk_filling is raised warnAhead before publishers would wait, and cleared from clearAhead on.
	warnAhead, clearAhead = 7 * day, 8 * day
	// The forecast is renewed every forecastEvery. It looks back at least trendLeast, and between one and two
	// trendWindow once the node has run that long.
	forecastEvery, trendLeast, trendWindow = time.Minute, 10 * time.Minute, 6 * time.Hour
)

// checkpoint is the state of the disk at one time.
type checkpoint struct {
	baseline
	at   time.Time
	free int64
}

// forecast is what a node remembers in order to predict when its disk is full.
type forecast struct {
	older, newer *checkpoint
	renewed      time.Time
	raised       bool
}

// updateForecast maintains the alarm disk_filling.
func (l *Guard) updateForecast(f *forecast, now time.Time) {
	least, free := l.Cfg.Limits.DiskFreeMin, l.squeeze.free.Load()
	if free == 0 || now.Sub(f.renewed) < forecastEvery { // a node without replicas or without a limit measures nothing
		return
	}
	f.renewed = now
	if f.newer == nil || now.Sub(f.newer.at) >= trendWindow {
		f.older, f.newer = f.newer, &checkpoint{baseline: newBaseline(least), at: now, free: free}
		l.survey(&f.newer.baseline)
		if f.older == nil {
			f.older = f.newer
		}
	}
	detail := l.predict(f, now.Sub(f.older.at), free)
	f.raised = detail != ""
	l.AlarmRegistry.SetDetail(alarm.DiskFilling, detail)
}

// predict returns the detail of the alarm, or "". Both the free space and the stored messages must show the trend:
// logs and other files take space too, and the sizes of queues ignore compression and shared payloads.
func (l *Guard) predict(f *forecast, elapsed time.Duration, free int64) string {
	room, fallen, ahead := free-f.older.least*(squeezeFrom-refuseFrom+1), f.older.free-free, warnAhead
	if f.raised {
		ahead = clearAhead
	}
	fills := func(bytes int64) bool { return float64(bytes)*ahead.Seconds() > float64(room)*elapsed.Seconds() }
	if elapsed < trendLeast || room <= 0 || !fills(fallen) { // without room, disk_short is raised
		return ""
	}
	all, grown := l.survey(&f.older.baseline), int64(0)
	for key, u := range all {
		if u.Capped && u.Headroom < room { // it stops growing in time
			delete(all, key)
		} else if !u.isFamily() {
			grown += max(u.grown, 0)
		}
	}
	top := mainCause(all)
	if grown = min(grown, fallen); !fills(grown) || top == nil {
		return ""
	}
	left := time.Duration(float64(elapsed) * float64(room) / float64(grown))
	return fmt.Sprintf("the disk will be full in about %s, and publishers will then wait; the most growth is in %s (%s); %s%s of disk space is free",
		roughly(left), top.name(), mebibytes(top.Bytes), l.advice(all), mebibytes(free))
}

// mainCause returns what has grown most, or nil. A family gives way to one queue with half of its growth.
func mainCause(all map[state.StorageKey]*usage) (top *usage) {
	for _, u := range byGrowth(all) {
		switch {
		case u.Kind == state.StorageSmallSessions && !u.Drops: // their families say more
		case !u.isFamily() && (top == nil || 2*u.grown >= top.grown):
			return u
		case top == nil:
			top = u
		}
	}
	return top
}

// advice says how to remove the sessions that fill the disk. It is empty if something else does.
func (l *Guard) advice(all map[state.StorageKey]*usage) string {
	top, tenant := mainCause(all), ""
	if top == nil || top.grown <= 0 {
		return ""
	}
	if top.Tenant != "" {
		tenant = " --tenant " + command.TenantName(top.Tenant)
	}
	if top.isFamily() || top.Kind == state.StorageSmallSessions {
		return "list the largest session queues with: flotilla session ls" + tenant + " -o wide --sort -inbox_depth; "
	}
	if top.Kind != state.StorageSession {
		return ""
	}
	for _, r := range l.groups.Replicas() {
		in, ok := r.State.Session(command.SessionKey{Tenant: top.Tenant, ClientID: top.Name})
		if !ok || r.State.IsCopy() {
			continue
		}
		status := "is offline"
		if in.Connected {
			return fmt.Sprintf("the client of session %q is connected, but does not keep up; ", top.Name)
		} else if since := in.OfflineSince(); since != 0 {
			status = "has been offline for " + roughly(time.Duration(r.Now()-since)*time.Millisecond)
		}
		return fmt.Sprintf("session %q %s; if its client will not return, delete it and its messages with: flotilla session rm%s %s; ",
			top.Name, status, tenant, argument(top.Name))
	}
	return ""
}

var plainArgument = regexp.MustCompile(`^\w[\w.:/@-]*$`)

// argument writes a client ID so that an operator can paste it into a shell. The client has chosen it.
func argument(id string) string {
	switch {
	case plainArgument.MatchString(id):
		return id
	case strings.ContainsFunc(id, func(r rune) bool { return !unicode.IsPrint(r) }):
		return "ID"
	}
	word := "'" + strings.ReplaceAll(id, "'", `'\''`) + "'"
	if strings.HasPrefix(id, "-") {
		return "-- " + word
	}
	return word
}

// roughly writes a duration in the largest unit of which it has at least two.
func roughly(d time.Duration) string {
	switch {
	case d >= 2*day:
		return fmt.Sprintf("%d days", d.Round(day)/day)
	case d >= 2*time.Hour:
		return fmt.Sprintf("%d hours", d.Round(time.Hour)/time.Hour)
	case d >= 2*time.Minute:
		return fmt.Sprintf("%d minutes", d.Round(time.Minute)/time.Minute)
	}
	return fmt.Sprintf("%d s", max(d, 0)/time.Second)
}
