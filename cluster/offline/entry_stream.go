package offline

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// streamReport describes the commands of streams and of their readers.
func streamReport(r *CommandReport, c *command.Command) error {
	switch c.Kind {
	case command.KindStream:
		var v command.Stream
		if err := v.Decode(c.Payload); err != nil {
			return err
		}
		op := map[command.StreamOp]string{
			command.StreamCreate: "create", command.StreamUpdate: "update", command.StreamDelete: "delete",
			command.StreamOpen: "open", command.StreamClose: "close", command.StreamAdopt: "adopt",
			command.StreamCancel: fmt.Sprintf("cancel message %d in", v.Offset),
		}[v.Op]
		home, p := router.CutPartition(v.Key)
		r.ref(&command.SessionRef{SessionKey: command.SessionKey{Tenant: v.Tenant}})
		r.Topic, r.Detail = v.Config.Filter, fmt.Sprintf("%s partition %d of %s", op, p.Index, home)
	case command.KindSetCursor:
		var v command.SetCursor
		if err := v.Decode(c.Payload); err != nil {
			return err
		}
		r.ref(&v.Ref)
		r.Topic = v.Filter
	}
	return nil
}
