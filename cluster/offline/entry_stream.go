package offline

import (
	"fmt"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
	"github.com/flotilla-mqtt/flotilla/router"
)

// streamReport describes the commands of streams, their readers and declared queues.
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
	case command.KindQueue:
		var v command.Queue
		if err := v.Decode(c.Payload); err != nil {
			return err
		}
		r.ref(&command.SessionRef{SessionKey: command.SessionKey{Tenant: v.Tenant}})
		r.Topic, _ = router.CutPartition(v.Key)
		r.Detail = map[command.QueueOp]string{
			command.QueueDeclare: "declare", command.QueueChange: "change", command.QueueRemove: "remove messages",
			command.QueueRemoveDead: "remove dead letters", command.QueueRetry: "retry dead letters",
		}[v.Op]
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
