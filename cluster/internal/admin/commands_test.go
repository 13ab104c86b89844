package admin_test

import (
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
	"github.com/flotilla-mqtt/flotilla/cluster/clustertest"
	"github.com/flotilla-mqtt/flotilla/internal/protocol/mqttc"
	"github.com/flotilla-mqtt/flotilla/transport/mqtt"
)

// commandFor returns a command on the topic "do" whose payload is its ID.
func commandFor(client, id string) *view.AddressedCommand {
	return &view.AddressedCommand{Client: client, ID: id, Command: view.Command{Topic: "do", Payload: id}}
}

func (b backend) queueCommand(c *view.AddressedCommand) view.Receipt {
	b.Helper()
	r, created, err := b.api.BeginCommand(b.Context(), c)()
	if err != nil || !created {
		b.Fatalf("command %s: %+v, created %v, %v", c.ID, r, created, err)
	}
	return r
}

// awaitReceipt waits for a final state, which want gives as STATE/REASON or delivered/CODE.
func (b backend) awaitReceipt(client, id, want string) view.Receipt {
	b.Helper()
	r, err := b.api.Receipt(b.Context(), client, id, 30*time.Second)
	got := r.State + "/" + r.Reason
	if r.ReasonCode != nil {
		got += fmt.Sprint(*r.ReasonCode)
	}
	if err != nil || got != want {
		b.Fatalf("command %s of %s is %s (%v), want %s", id, client, got, err, want)
	}
	return r
}

func (b backend) cancelCommand(client, id, want string) {
	b.Helper()
	if r, err := b.api.CancelCommand(b.Context(), client, id); err != nil || r.State != want {
		b.Fatalf("cancel %s: %+v, %v, want %s", id, r, err, want)
	}
}

// device connects a client with a persistent session to the same node as the backend.
func (b backend) device(opt mqttc.Options) *mqttc.Client {
	b.Helper()
	opt.URL, opt.SessionExpiry = b.api.Addrs().MQTT, 3600
	c, err := clustertest.Connect(b.Context(), b, opt)
	if err != nil {
		b.Fatal(err)
	}
	return c
}

func TestCommands(t *testing.T) {
	withBackend(t, func(b backend) {
		for _, test := range []func(backend){
			commandsWaitForASleeper, commandsReachConnectedClients, commandsToASilentClient, commandsThatCannotBeSent,
			commandsAreChecked, receiptsReachAStream,
		} {
			test(b)
		}
	})
}

func commandsWaitForASleeper(b backend) {
	b.leave(b.device(mqttc.Options{ClientID: "sleeper"}))
	for _, id := range []string{"a", "b", "c"} { // they leave a gap that is wider than the window
		b.queueCommand(commandFor("sleeper", id))
		b.cancelCommand("sleeper", id, view.CommandUndelivered)
	}
	first := b.queueCommand(commandFor("sleeper", "start"))
	b.queueCommand(commandFor("sleeper", "stop"))
	if r, created, err := b.home.BeginCommand(b.Context(), commandFor("sleeper", "start"))(); created || !reflect.DeepEqual(r, first) {
		b.Errorf("the repeat: %+v, created %v, %v, want %+v", r, created, err, first)
	}
	began := time.Now()
	r, err := b.api.Receipt(b.Context(), "sleeper", "start", 3*time.Second)
	if waited := time.Since(began).Round(time.Second); waited != 3*time.Second || !reflect.DeepEqual(r, first) {
		b.Errorf("after %v: %+v, %v, want %+v", waited, r, err, first)
	}
	var in clustertest.Inbox
	b.device(mqttc.Options{ClientID: "sleeper", ReceiveMaximum: 1, OnMessage: in.OnMessage})
	b.awaitReceipt("sleeper", "stop", "delivered/0")
	b.cancelCommand("sleeper", "start", view.CommandDelivered)
	in.WaitFor(b, "do=start", "do=stop")
	var ids []string
	for q := (view.Query{Limit: 2}); len(ids) == 0 || q.After != ""; {
		page, err := b.api.Receipts(b.Context(), "sleeper", q)
		if err != nil || len(page.Items) == 0 {
			b.Fatalf("%+v, %v", page, err)
		}
		for _, r := range page.Items {
			ids = append(ids, r.ID)
		}
		q.After = page.Next
	}
	if fmt.Sprint(ids) != "[a b c start stop]" {
		b.Errorf("the list has %v", ids)
	}
}

func commandsReachConnectedClients(b backend) {
	for _, clean := range []bool{false, true} {
		client, in := fmt.Sprint("clean-", clean), new(clustertest.Inbox)
		clustertest.Dial(b, b.api, client, clean, in.OnMessage)
		for _, id := range []string{"x", "y"} {
			began := time.Now()
			b.queueCommand(commandFor(client, id))
			if b.awaitReceipt(client, id, "delivered/0"); time.Since(began) > time.Second {
				b.Errorf("the wait for %s of %s took %v", id, client, time.Since(began))
			}
		}
		in.WaitFor(b, "do=x", "do=y")
		clustertest.Dial(b, b.api, client, clean, func(c *mqttc.Client, p *mqtt.Publish) {
			_ = c.Ack(1, p.PacketID, mqtt.NotAuthorized) // the PUBACK must not be overtaken by the end of the session
			_ = c.Write(&mqtt.Disconnect{})
		})
		b.queueCommand(commandFor(client, "reboot"))
		b.awaitReceipt(client, "reboot", "delivered/135")
	}
}

func commandsToASilentClient(b backend) {
	var in, later clustertest.Inbox
	c := b.device(mqttc.Options{ClientID: "silent", ReceiveMaximum: 2, ManualAck: true, OnMessage: in.OnMessage})
	for _, id := range []string{"expires", "cancelled"} {
		cmd := commandFor("silent", id)
		cmd.Properties.ExpiryS = new(uint32(5))
		b.queueCommand(cmd)
	}
	in.WaitFor(b, "do=expires", "do=cancelled")
	b.cancelCommand("silent", "cancelled", view.CommandUnconfirmed)
	b.awaitReceipt("silent", "expires", "unconfirmed/expired")
	b.queueCommand(commandFor("silent", "purged"))
	b.leave(c)
	b.purge("silent", 1, 0)
	b.awaitReceipt("silent", "purged", "undelivered/purged")
	b.queueCommand(commandFor("silent", "last"))
	b.device(mqttc.Options{ClientID: "silent", OnMessage: later.OnMessage})
	later.WaitFor(b, "do=last")
}

func commandsThatCannotBeSent(b backend) {
	rule := view.NewRule{Rule: view.Rule{Deny: "subscribe", Topics: []string{"secret"}}, RuleOptions: view.RuleOptions{Default: "allow"}}
	if _, err := b.api.Access.AddRule(b.Context(), rule, nil); err != nil {
		b.Fatal(err)
	}
	var in clustertest.Inbox
	b.device(mqttc.Options{ClientID: "small", OnMessage: in.OnMessage, EditConnect: func(c *mqtt.Connect) { c.MaximumPacketSize = 200 }})
	denied, large := commandFor("small", "denied"), commandFor("small", "large")
	denied.Topic, large.Payload = "secret", strings.Repeat("x", 200)
	for _, c := range []*view.AddressedCommand{denied, large, commandFor("small", "fits"), commandFor("nobody", "x")} {
		b.queueCommand(c)
	}
	b.awaitReceipt("small", "denied", "undelivered/denied")
	b.awaitReceipt("small", "large", "undelivered/too_large")
	b.awaitReceipt("nobody", "x", "undelivered/no_session")
	in.WaitFor(b, "do=fits")
}

func commandsAreChecked(b backend) {
	b.queueCommand(commandFor("checked", "used"))
	for code, edits := range map[string][]func(*view.AddressedCommand){
		view.CodeConflict: {func(c *view.AddressedCommand) { c.ID = "used" }},
		view.CodeTooLarge: {func(c *view.AddressedCommand) { c.Payload = strings.Repeat("x", 64<<10+1) }},
		view.CodeInvalid: {
			func(c *view.AddressedCommand) { c.ID = "a\n" },
			func(c *view.AddressedCommand) { c.Client = "$kafka/g" },
			func(c *view.AddressedCommand) { c.Topic = "a/#" },
			func(c *view.AddressedCommand) { c.Topic = "$delayed/5/a" },
			func(c *view.AddressedCommand) { c.Properties.ExpiryS = new(uint32(0)) },
			func(c *view.AddressedCommand) { c.Properties.ExpiryS = new(uint32(30*86400 + 1)) },
			func(c *view.AddressedCommand) { c.Properties.User = map[string]string{"flotilla-id": "other"} },
		},
	} {
		for i, edit := range edits {
			c := commandFor("checked", "new")
			edit(c)
			_, _, err := b.api.BeginCommand(b.Context(), c)()
			if r, ok := errors.AsType[*view.Refusal](err); !ok || r.Code != code {
				b.Errorf("case %d of %s: %v", i, code, err)
			}
		}
	}
	if _, err := b.api.Receipt(b.Context(), "checked", "new", 0); !errors.Is(err, view.ErrNotFound) {
		b.Errorf("a refused command: %v", err)
	}
	if _, err := b.api.Receipt(view.WithTenant(b.Context(), "other.1"), "checked", "used", 0); !errors.Is(err, view.ErrNotFound) {
		b.Errorf("the command of another tenant: %v", err)
	}
}

func receiptsReachAStream(b backend) {
	if _, err := b.api.CreateStream(b.Context(), view.NewStream{Name: "receipts", Filter: "$SYS/receipts/#"}); err != nil {
		b.Fatal(err)
	}
	b.device(mqttc.Options{ClientID: "followed"})
	b.queueCommand(commandFor("followed", "x"))
	want := b.awaitReceipt("followed", "x", "delivered/0")
	clustertest.WaitFor(b, time.Minute, "the receipt in the stream", func() string {
		page, err := b.api.StreamMessages(b.Context(), "receipts", view.TimeRange{}, view.Query{Limit: 9, Filter: "$SYS/receipts/followed"})
		if len(page.Items) != 1 {
			return fmt.Sprintf("%+v, %v", page, err)
		}
		var got view.Receipt
		payload, _ := base64.StdEncoding.DecodeString(page.Items[0].PayloadBase64)
		if err := json.Unmarshal(payload, &got); err != nil || !reflect.DeepEqual(got, want) {
			return fmt.Sprintf("%s (%v), want %+v", payload, err, want)
		}
		return ""
	})
}
