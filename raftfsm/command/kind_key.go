package command

// Key identifies the session, shared subscription or retained message that a command addresses. It aliases
// the command.
type Key struct {
	Tenant string
	// Name is a client ID or the key of a shared subscription, or a topic if IsTopic is set.
	Name    string
	IsTopic bool
	// Message is the command's encoded message, if that may refer to an upload.
	Message []byte
}

// KeyReader decodes the keys of commands. It reuses its memory, and is not safe for concurrent use. The zero
// value is ready.
type KeyReader struct {
	message      Message
	publish      Publish
	connect      Connect
	disconnect   Disconnect
	subscribe    Subscribe
	unsubscribe  Unsubscribe
	ack          Ack
	receive      Receive
	release      Release
	endSession   EndSession
	shareMember  ShareMember
	shareDeliver ShareDeliver
	shareSettle  ShareSettle
	replay       Replay
	giveBack     GiveBack
	endShare     EndShare
	register     Register
	setWill      SetWill
}

// Key returns the key of a command. It returns false if the command has no key or is malformed.
func (r *KeyReader) Key(c *Command) (Key, bool) {
	if key := c.Kind.row().key; key != nil {
		return key(r, c.Payload)
	}
	return Key{}, false
}

func sessionKey(k SessionKey, message []byte) Key {
	return Key{Tenant: k.Tenant, Name: k.ClientID, Message: message}
}

// keyOfPublish returns the topic of a message that the shard retains or relays, or the queue of a backfill. Other
// messages have no key, because each half of a split shard delivers them to its own sessions.
func keyOfPublish(r *KeyReader, b []byte) (Key, bool) {
	p, m := &r.publish, &r.message
	err := p.Decode(b)
	if err == nil && p.Share != "" {
		return Key{Tenant: p.Tenant, Name: p.Share, Message: p.Message}, true
	}
	if err != nil || p.Flags&(ToRetained|Relay) == 0 || m.Decode(p.Message) != nil {
		return Key{}, false
	}
	key := Key{Tenant: p.Tenant, Name: alias(m.Topic), IsTopic: true, Message: p.Message}
	return key, m.Retain || p.Flags&Relay != 0
}

func keyOfReplay(r *KeyReader, b []byte) (Key, bool) {
	err := r.replay.Decode(b)
	key := sessionKey(r.replay.Ref.SessionKey, nil)
	if len(r.replay.Messages) == 1 {
		key.Message = r.replay.Messages[0]
	}
	return key, err == nil
}

func keyOfConnect(r *KeyReader, b []byte) (Key, bool) {
	err := r.connect.Decode(b)
	return sessionKey(r.connect.Key, nil), err == nil
}

func keyOfDisconnect(r *KeyReader, b []byte) (Key, bool) {
	err := r.disconnect.Decode(b)
	return sessionKey(r.disconnect.Ref.SessionKey, nil), err == nil
}

func keyOfSubscribe(r *KeyReader, b []byte) (Key, bool) {
	err := r.subscribe.Decode(b)
	return sessionKey(r.subscribe.Ref.SessionKey, nil), err == nil
}

func keyOfUnsubscribe(r *KeyReader, b []byte) (Key, bool) {
	err := r.unsubscribe.Decode(b)
	return sessionKey(r.unsubscribe.Ref.SessionKey, nil), err == nil
}

func keyOfAck(r *KeyReader, b []byte) (Key, bool) {
	err := r.ack.Decode(b)
	return sessionKey(r.ack.Ref.SessionKey, nil), err == nil
}

func keyOfReceive(r *KeyReader, b []byte) (Key, bool) {
	err := r.receive.Decode(b)
	return sessionKey(r.receive.Ref.SessionKey, r.receive.Message), err == nil
}

func keyOfRelease(r *KeyReader, b []byte) (Key, bool) {
	err := r.release.Decode(b)
	return sessionKey(r.release.Ref.SessionKey, nil), err == nil
}

func keyOfEndSession(r *KeyReader, b []byte) (Key, bool) {
	err := r.endSession.Decode(b)
	return sessionKey(r.endSession.Key, nil), err == nil
}

func keyOfShareMember(r *KeyReader, b []byte) (Key, bool) {
	err := r.shareMember.Decode(b)
	return Key{Tenant: r.shareMember.Member.Tenant, Name: r.shareMember.Filter}, err == nil
}

func keyOfShareDeliver(r *KeyReader, b []byte) (Key, bool) {
	err := r.shareDeliver.Decode(b)
	return sessionKey(r.shareDeliver.Key, r.shareDeliver.Message), err == nil
}

func keyOfShareSettle(r *KeyReader, b []byte) (Key, bool) {
	err := r.shareSettle.Decode(b)
	return Key{Tenant: r.shareSettle.Member.Tenant, Name: r.shareSettle.Filter}, err == nil
}

func keyOfGiveBack(r *KeyReader, b []byte) (Key, bool) {
	err := r.giveBack.Decode(b)
	return sessionKey(r.giveBack.Ref.SessionKey, nil), err == nil
}

func keyOfEndShare(r *KeyReader, b []byte) (Key, bool) {
	err := r.endShare.Decode(b)
	return Key{Tenant: r.endShare.Tenant, Name: r.endShare.Filter}, err == nil
}

func keyOfRegister(r *KeyReader, b []byte) (Key, bool) {
	err := r.register.Decode(b)
	return sessionKey(r.register.Ref.SessionKey, nil), err == nil
}

func keyOfSetWill(r *KeyReader, b []byte) (Key, bool) {
	err := r.setWill.Decode(b)
	return sessionKey(r.setWill.Ref.SessionKey, nil), err == nil
}
