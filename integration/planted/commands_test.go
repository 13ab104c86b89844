package planted

// commandBugs each make a device command or its receipt wrong. They need no fault, so their seeds begin with a run
// that has none.
func commandBugs() []bug {
	by := []simRun{seedsFrom(4)}
	return []bug{
		{name: "command-queued-again", does: "the repeat of a command that has a final state queues it again", by: by},
		{name: "dropped-command-delivered", does: "a command that its connection has dropped counts as delivered", by: by},
		{name: "sent-command-undelivered", does: "a command that is in flight counts as undelivered when it ends", by: by},
	}
}
