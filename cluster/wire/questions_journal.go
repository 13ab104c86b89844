package wire

// AskJournal carries a query of a node's journal, and is answered with one page. Older versions answer it
// with an error.
const AskJournal byte = 140
