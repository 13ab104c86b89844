package health

import "fmt"

const (
	// serviceSamples is the number of samples, one for each alarmEvery, over which an outside service is judged.
	serviceSamples = 60
	// leastFailures keeps a few failures on a quiet node from raising an alarm.
	leastFailures = 5
)

// outcomes counts the uses of an outside service.
type outcomes struct{ succeeded, failed uint64 }

// serviceWatch holds the last totals of a service. The zero value is ready.
type serviceWatch struct {
	totals [serviceSamples]outcomes
	next   int
}

// sample records the totals, and returns their increase over the last serviceSamples.
func (w *serviceWatch) sample(succeeded, failed uint64) outcomes {
	oldest := w.totals[w.next]
	w.totals[w.next], w.next = outcomes{succeeded, failed}, (w.next+1)%serviceSamples
	return outcomes{succeeded - oldest.succeeded, failed - oldest.failed}
}

func (o outcomes) failing() bool { return o.failed >= leastFailures && o.failed > o.succeeded }

func (o outcomes) describeLogins() string {
	if !o.failing() {
		return ""
	}
	return fmt.Sprintf("a login service or token issuer does not answer properly: in the last minute %d logins failed because of it, "+
		"and %d were accepted; client.rejected in the node's log has the error", o.failed, o.succeeded)
}

func (o outcomes) describeAuthorizer() string {
	if !o.failing() {
		return ""
	}
	return fmt.Sprintf("the HTTP authorizer does not answer properly: in the last minute %d requests failed, and %d succeeded; "+
		"the node's log has the error", o.failed, o.succeeded)
}
