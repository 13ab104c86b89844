package command

// WillFence keeps a retained message from being replaced by a late one of the same client. With Origin, the message
// fences its topic against the connections up to Epoch. Without, it is rejected with StaleEpoch if its topic is fenced
// against its connection, and from feature level 26 it fences the earlier ones. It needs feature level 14.
const WillFence PublishFlags = 1 << 12

const willEpochField = 20

// AppendWillEpoch adds the highest epoch that it fences off to an encoded will or QoS 2 message. Message.Decode skips
// the field.
func AppendWillEpoch(message []byte, epoch uint64) []byte {
	return putUint(message, willEpochField, epoch)
}

// WillEpochOf returns the last epoch that AppendWillEpoch has added, or 0.
func WillEpochOf(message []byte) (epoch uint64) {
	for f := (fields{b: message}); f.next(); {
		if f.num == willEpochField {
			epoch = f.uint()
		}
	}
	return epoch
}
