package wire

// AskQueueEnds has a shard. The reply has a status byte and, for each connection of the sender whose session
// queue is not empty, the connection and the sequence after the queue's last entry. Only older versions reply with
// an error.
const AskQueueEnds byte = 215
