package apitest

import (
	"context"
	"slices"
	"time"

	"github.com/flotilla-mqtt/flotilla/api/view"
)

// BeginCommand adds a pending receipt to ReceiptItems, unless the ID has one. It refuses the topic "full".
func (f *Node) BeginCommand(_ context.Context, c *view.AddressedCommand) func() (view.Receipt, bool, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	f.Commands = append(f.Commands, *c)
	r, err := f.findReceipt(c.Client, c.ID), f.Err
	created := r == nil
	switch {
	case c.Topic == "full":
		err = view.ErrLimitExceeded
	case !created && r.Topic != "" && r.Topic != c.Topic:
		err = view.ErrConflict
	}
	if err != nil {
		return func() (view.Receipt, bool, error) { return view.Receipt{}, false, err }
	}
	if created {
		r = f.addReceipt(c.Client, c.ID, c.Topic)
	}
	out := *r
	return func() (view.Receipt, bool, error) { return out, created, nil }
}

// CancelCommand makes a pending or unknown command undelivered.
func (f *Node) CancelCommand(_ context.Context, client, id string) (view.Receipt, error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	r := f.findReceipt(client, id)
	if r == nil {
		r = f.addReceipt(client, id, "")
	}
	if r.State == view.CommandPending {
		r.State, r.Reason, r.EndedAt = view.CommandUndelivered, "cancelled", new(r.CreatedAt)
	}
	return *r, f.Err
}

// Receipt records its arguments, and does not wait.
func (f *Node) Receipt(_ context.Context, client, id string, wait time.Duration) (view.Receipt, error) {
	_ = f.called(client, id, wait.Round(time.Second).String())
	f.Mu.Lock()
	defer f.Mu.Unlock()
	if r := f.findReceipt(client, id); r != nil {
		return *r, f.Err
	}
	return view.Receipt{}, view.ErrNotFound
}

// Receipts implements api.CommandAdmin.
func (f *Node) Receipts(_ context.Context, client string, q view.Query) (view.Page[view.Receipt], error) {
	f.Mu.Lock()
	defer f.Mu.Unlock()
	own := slices.DeleteFunc(slices.Clone(f.ReceiptItems), func(r view.Receipt) bool { return r.Client != client })
	return pageOf(f, q, own, func(r view.Receipt) string { return r.ID })
}

func (f *Node) findReceipt(client, id string) *view.Receipt {
	if i := slices.IndexFunc(f.ReceiptItems, func(r view.Receipt) bool { return r.Client == client && r.ID == id }); i >= 0 {
		return &f.ReceiptItems[i]
	}
	return nil
}

func (f *Node) addReceipt(client, id, topic string) *view.Receipt {
	at := time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)
	f.ReceiptItems = append(f.ReceiptItems, view.Receipt{Client: client, ID: id, Topic: topic, State: view.CommandPending, CreatedAt: at})
	return &f.ReceiptItems[len(f.ReceiptItems)-1]
}
