package wire

import (
	"context"
	"errors"
	"testing"
)

func TestQuestions(t *testing.T) {
	var q Questions
	q.Handle(AskStatus, func(_ context.Context, d *Dec) ([]byte, error) { return Uint(nil, d.Uint()+1), nil })
	got, err := q.Answer(t.Context(), AskStatus, &Dec{B: Uint(nil, 41)})
	if d := (Dec{B: got}); err != nil || d.Uint() != 42 || d.Err() != nil {
		t.Errorf("answer %v, %v", got, err)
	}
	if _, err := q.Answer(t.Context(), AskKeys, &Dec{}); !errors.Is(err, ErrMalformed) {
		t.Errorf("a question that nobody answers: %v", err)
	}
	defer func() {
		if recover() == nil {
			t.Error("one number has two answers")
		}
	}()
	q.Handle(AskStatus, func(context.Context, *Dec) ([]byte, error) { return nil, nil })
}
