package command

import "strings"

// A device command is a message that a backend addresses to one client. Its receipt says what has become of it.

// The limits of device commands. All replicas must use the same values.
const (
	MaxCommandID        = 128 // bytes
	MaxPendingCommands  = 100 // for each client
	DefaultCommandKeepS = 24 * 60 * 60
)

// DeviceCommand queues a message for one client, or cancels it. The results OK and Duplicate have a Receipt, and
// Duplicate means that nothing has changed. The others are Occupied (the ID has another content), Full and Invalid.
type DeviceCommand struct {
	Key SessionKey
	ID  string
	// Message is an encoded Message with Command, an expiry and QoS 1. Without one, the command is cancelled.
	Message []byte
	// RefuseNew makes the result Full unless the ID has a receipt.
	RefuseNew bool
}

// ReceiptState is the state of a device command. Only Pending can change.
type ReceiptState byte

// The states. Their numbers are stored.
const (
	Pending     ReceiptState = 1
	Delivered   ReceiptState = 2 // the client's PUBACK is committed
	Undelivered ReceiptState = 3 // no connection has sent it, and none will
	Unconfirmed ReceiptState = 4 // a connection may have sent it
)

// String returns the name that the API and the receipt events use.
func (s ReceiptState) String() string {
	return [...]string{"invalid", "pending", "delivered", "undelivered", "unconfirmed"}[s]
}

// Receipt describes a device command. Its times are message times in unix ms, or 0.
type Receipt struct {
	// Topic is empty for an ID that was cancelled before it was sent. A Result has it only for a cancellation.
	Topic string
	State ReceiptState
	// Reason says why the state is Undelivered or Unconfirmed. Code is the reason code of the PUBACK.
	Reason                        string
	Code                          byte
	CreatedAt, ExpiresAt, EndedAt int64
}

// DeviceOutcome is what a connection has done with a device command.
type DeviceOutcome struct {
	Seq uint64
	// Dropped is the reason for which the connection has given it up, after sending it if Code is not 0. If it is empty,
	// a PUBACK with Code has arrived.
	Dropped string
	Code    byte
}

// AppendDeviceCommand adds the command. Fields: 1 tenant, 2 client ID, 4 ID, 5 message, 6 refuse new.
func AppendDeviceCommand(dst []byte, c *DeviceCommand) []byte {
	dst, mark := begin(dst, KindDeviceCommand)
	dst = putString(putString(putString(dst, 1, c.Key.Tenant), 2, c.Key.ClientID), 4, c.ID)
	return closeAt(putBool(putBytes(dst, 5, c.Message), 6, c.RefuseNew), mark)
}

// Decode reads the payload of a device-command command. It aliases b.
func (c *DeviceCommand) Decode(b []byte) error {
	*c = DeviceCommand{}
	f := fields{b: b}
	for f.next() {
		switch f.num {
		case 1:
			c.Key.Tenant = f.string()
		case 2:
			c.Key.ClientID = f.string()
		case 4:
			c.ID = f.string()
		case 5:
			c.Message = f.bytes()
		case 6:
			c.RefuseNew = f.bool()
		}
	}
	return f.err("device-command")
}

func keyOfDeviceCommand(_ *KeyReader, b []byte) (Key, bool) {
	var c DeviceCommand
	err := c.Decode(b)
	return sessionKey(c.Key, nil), err == nil
}

// putReceipt writes field 23 of a Result: 1 topic, 2 state, 3 reason, 4 code, 5 to 7 the times.
func putReceipt(dst []byte, r *Receipt) []byte {
	if r == nil {
		return dst
	}
	dst, mark := openField(dst, 23)
	dst = putString(putUint(putString(dst, 1, r.Topic), 2, uint64(r.State)), 3, r.Reason)
	dst = putUint(putUint(dst, 4, uint64(r.Code)), 5, uint64(r.CreatedAt))
	return closeAt(putUint(putUint(dst, 6, uint64(r.ExpiresAt)), 7, uint64(r.EndedAt)), mark)
}

func (f *fields) receipt() *Receipt {
	r, in := new(Receipt), fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			r.Topic = strings.Clone(in.string())
		case 2:
			r.State = ReceiptState(in.max(uint64(Unconfirmed)))
		case 3:
			r.Reason = strings.Clone(in.string())
		case 4:
			r.Code = byte(in.max(0xff))
		case 5:
			r.CreatedAt = int64(in.uint())
		case 6:
			r.ExpiresAt = int64(in.uint())
		case 7:
			r.EndedAt = int64(in.uint())
		}
	}
	f.bad = f.bad || in.bad
	return r
}

// putOutcomes writes field 12 of an Ack, once for each outcome: 1 sequence, 2 reason of the drop, 3 code.
func putOutcomes(dst []byte, outcomes []DeviceOutcome) []byte {
	for _, o := range outcomes {
		var mark int
		dst, mark = openField(dst, 12)
		dst = closeAt(putUint(putString(putUint(dst, 1, o.Seq), 2, o.Dropped), 3, uint64(o.Code)), mark)
	}
	return dst
}

func (f *fields) outcome() (o DeviceOutcome) {
	in := fields{b: f.bytes()}
	for in.next() {
		switch in.num {
		case 1:
			o.Seq = in.uint()
		case 2:
			o.Dropped = in.string()
		case 3:
			o.Code = byte(in.max(0xff))
		}
	}
	f.bad = f.bad || in.bad
	return o
}
