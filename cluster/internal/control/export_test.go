package control

import "context"

// ControlVoters is how many members of the control group vote.
func (c *Control) ControlVoters() int {
	voters := 0
	for _, m := range c.groups.Group(0).Members() {
		if m.Voter {
			voters++
		}
	}
	return voters
}

// SpreadLeaders has the control leader, if this node is it, look now whether a leadership is to be moved.
func (c *Control) SpreadLeaders(ctx context.Context) bool {
	l := c.lead.Load()
	if l == nil {
		return false
	}
	(&reconciler{c: c, l: l}).spreadLeaders(ctx, c.groups.View())
	return true
}
