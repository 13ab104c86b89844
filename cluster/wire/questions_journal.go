package wire

// AskJournal carries a query of a node's journal, and is answered with one page. Older versions answer it
// with an error.
const AskJournal byte = 140

// AskDrops carries a selection of dropped messages, and is answered with their counts in a node's journal.
const AskDrops byte = 141

// AskBacklog names a shared subscription, and is answered with a node's measurements of its backlog.
const AskBacklog byte = 142
