package wire

// AskClearAuthorizer has an authorizer.Scope as JSON. The answer is the number of cached answers that the node has
// removed, or empty if it has no authorizer. An older node rejects it, and the caller reports that node.
const AskClearAuthorizer byte = 70
