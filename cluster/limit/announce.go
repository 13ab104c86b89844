package limit

// AnnounceAlarm logs that an alarm of another package was raised, and shows it in the metrics. An empty detail means
// that it was cleared.
func (l *Guard) AnnounceAlarm(name, detail string) {
	a := &alarm{name: name}
	a.active.Store(detail != "")
	l.report(a, detail)
}
