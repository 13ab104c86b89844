package wire

// AskSwapRecords asks the control leader to change hidden settings if one of them has an expected value. Request and
// reply are JSON. It needs feature level 17.
const AskSwapRecords byte = 250
