package recording

// Streamed is the detail of a publish whose only targets were streams or the queue of delayed messages.
const Streamed = "sent to a stream or delayed"
