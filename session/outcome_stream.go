package session

// OnlyStreams means that a message had no subscriber, but went to a stream or is delayed. Outcome.Targets does not
// count those.
const OnlyStreams = SubscribersOffline + 1
