package wire

// AskQueue reads a partition of a shared subscription, with a page of its messages or dead letters. Both directions
// use JSON. It needs feature level 17.
const AskQueue byte = 240
