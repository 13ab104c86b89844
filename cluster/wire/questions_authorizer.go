package wire

// AskClearAuthorizer has an authorizer.Scope as JSON. The answer is the number of cached answers that the node has
// removed, then the number of wills without a new answer. It is empty if the node has no authorizer. An older node
// rejects it, and the caller reports that node.
const AskClearAuthorizer byte = 70
