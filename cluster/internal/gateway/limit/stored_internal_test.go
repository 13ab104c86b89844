package limit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/state"
)

func TestAdviceNamesWhatGrows(t *testing.T) {
	survey := func(sessions, retained int64) *stateSurvey {
		s := &stateSurvey{used: 1 + sessions + retained, tenants: tally{}, owners: tally{}}
		s.add(state.FootprintOwner{Tenant: "shop", Name: "till"}, 50_000)
		s.add(state.FootprintOwner{Tenant: "shop", Name: "app"}, sessions)
		s.add(state.FootprintOwner{Tenant: "shop", Name: "orders", Retained: true}, retained)
		for i := range 3 * maxOwners {
			s.add(state.FootprintOwner{Tenant: "fleet", Name: fmt.Sprint(i)}, 100)
		}
		if len(s.owners) > maxOwners {
			t.Errorf("the survey has %d owners", len(s.owners))
		}
		return s
	}
	earlier := survey(1000, 1000)
	for want, later := range map[string]*stateSurvey{
		`sessions of tenant "shop" grow most, and those of user "app" account for 100%`: survey(2000, 1100),
		`retained topics of tenant "shop" grow most, and those in "orders/#"`:           survey(1100, 2000),
		`sessions of tenant "fleet" take most; remove`:                                  survey(500, 1100),
		"routes": {used: 1},
	} {
		if got := later.advise(earlier); !strings.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}
