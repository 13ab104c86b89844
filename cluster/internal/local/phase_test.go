package local

import "testing"

// TestPhaseSteps: a stop is final, whatever the start or an operator's decision does at the same time.
func TestPhaseSteps(t *testing.T) {
	for name, c := range map[string]struct {
		steps   []Step
		want    Phase
		changed bool // by the last step
	}{
		"start":                               {[]Step{Serve}, Phase{serving, present}, true},
		"drained while down":                  {[]Step{Drain, Serve}, Phase{serving, drained}, true},
		"undrained before it serves":          {[]Step{Drain, Undrain}, Phase{starting, present}, true},
		"a new rate brings no lease back":     {[]Step{Drain, Retire, Drain}, Phase{starting, retired}, false},
		"removal cancelled":                   {[]Step{Serve, Drain, Retire, Undrain}, Phase{serving, present}, true},
		"removal of a drained node cancelled": {[]Step{Serve, Drain, Retire, Reinstate}, Phase{serving, drained}, true},
		"nothing to reinstate":                {[]Step{Serve, Reinstate}, Phase{serving, present}, false},
		"the start ends after the stop":       {[]Step{Stop, Serve}, Phase{stopping, present}, false},
		"undrained while it stops":            {[]Step{Stop, Retire, Undrain}, Phase{stopping, retired}, false},
		"reinstated while it stops":           {[]Step{Stop, Retire, Reinstate}, Phase{stopping, retired}, false},
		"stopped twice":                       {[]Step{Serve, Stop, Stop}, Phase{stopping, present}, false},
	} {
		var n Node
		changed := false
		for _, s := range c.steps {
			changed = n.Take(s)
		}
		if n.Phase() != c.want || changed != c.changed {
			t.Errorf("%s: %+v, changed %v; want %+v, %v", name, n.Phase(), changed, c.want, c.changed)
		}
	}
}
