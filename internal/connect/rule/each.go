package rule

import (
	"fmt"
	"time"

	"github.com/flotilla-mqtt/flotilla/internal/connect/message"
)

const (
	maxItems = 10_000
	// itemBudgets is how many budgets of an expression all items of a message have together.
	itemBudgets = 4
)

// item is the state of an Input while Each runs.
type item struct {
	messageID string
	steps     int // left to all items
}

// Each evaluates a list and calls render for each of its elements, with the names item and index and with an
// id of its own. The same message gives the same ids.
func (v *Value) Each(in *Input, render func() error) error {
	result, err := v.Eval(in)
	if raw, ok := result.(Raw); ok {
		result, err = raw.Decode()
	}
	list, ok := result.([]any)
	switch {
	case err != nil:
		return err
	case !ok:
		return fmt.Errorf("line %d: each needs a list, not %T", v.line, result)
	case len(list) > maxItems:
		return fmt.Errorf("line %d: each has %d items, and the limit is %d", v.line, len(list), maxItems)
	}
	whole := in.Message
	in.item = &item{messageID: whole.ID, steps: itemBudgets * in.budget()}
	defer func() { in.Message, in.scope.ID, in.item = whole, whole.ID, nil }()
	for i, element := range list {
		in.Message = withoutContentType(whole)
		in.ID = message.DerivedID(whole.ID, fmt.Sprint("item ", i))
		in.scope.ID, in.scope.Item, in.scope.Index = in.ID, element, i
		// A target may copy the topic and the properties into each record.
		err := in.spend((whole.Size() - len(whole.Payload)) / bytesPerStep)
		if err == nil {
			err = render()
		}
		if err != nil {
			return fmt.Errorf("item %d: %w", i, err)
		}
	}
	return nil
}

// spend charges the budget that the items of a message share. Otherwise a long list would multiply the time
// and the memory that one message can take.
func (in *Input) spend(steps int) error {
	if in.item != nil {
		if in.item.steps -= steps; in.item.steps < 0 {
			return fmt.Errorf("the items together exceed the budget of %d steps", itemBudgets*in.budget())
		}
	}
	return nil
}

// Fraction is message.Fraction of the id. The items of one message never have the same one.
func (in *Input) Fraction() time.Duration {
	if in.item == nil {
		return message.Fraction(in.ID)
	}
	const stride = 618_033 // has no factor in common with a million
	return (message.Fraction(in.item.messageID) + time.Duration(in.scope.Index)*stride) % time.Millisecond
}
