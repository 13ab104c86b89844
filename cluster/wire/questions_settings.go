package wire

// AskConfigure asks the leader of a shard to commit the current settings. The request is the shard's number, and the
// reply is empty. It needs feature level 26.
const AskConfigure byte = 237
