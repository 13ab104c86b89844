package wire

// AskRestart has no body. Its answer is a JSON list of the reasons why the node could not rejoin after a restart.
// An older node answers with an error.
const AskRestart byte = 183
