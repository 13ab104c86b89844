package checker

// row is a row of the tables in docs/reliability.md.
// A rule accepts a loss, a duplicate or an uncertain
// outcome only by naming the row that grants it.
type row string

// The checker has no exemption for E11, so a history must not contain such a loss. E6 needs Changed events with a
// low limit and the policy drop_oldest.
const (
	noSubscription row = "E1"
	atMostOnce     row = "E2"
	cleanSession   row = "E3"
	sessionEnded   row = "E4"
	expired        row = "E5"
	queueFull      row = "E6"
	lastMemberLeft row = "E7"
	perhapsSent    row = "E8"
	tooLarge       row = "E9"
	denied         row = "E10"
	restored       row = "E12"
	deniedSilently row = "E13"

	publisherResent  row = "D1"
	subscriberLeft   row = "D2"
	failover         row = "D3"
	whileSubscribing row = "D4"
	publisherAtFault row = "D5"

	noAnswer       row = "U1"
	lostDisconnect row = "U2"
	uncertainEnd   row = "U3"
	inTransit      row = "U4"
)

// exempt counts one use of a row.
func (r *Report) exempt(why row) { r.Exemptions[string(why)]++ }

// duplicate counts a permitted duplicate.
func (r *Report) duplicate(why row) {
	r.exempt(why)
	if why == publisherAtFault {
		r.ClientFault++
	} else {
		r.Duplicates[string(why)]++
	}
}
