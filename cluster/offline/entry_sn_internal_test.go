package offline

import (
	"testing"

	"github.com/flotilla-mqtt/flotilla/raftfsm/command"
)

func TestReportOfSNCommands(t *testing.T) {
	ref := command.SessionRef{SessionKey: command.SessionKey{ClientID: "c"}, Epoch: 3}
	will := command.Message{Topic: []byte("will"), Payload: []byte("secret")}
	wake := command.Connect{Key: ref.SessionKey, Node: "n1", Incarnation: 2, Wake: true}
	register := command.Register{Ref: ref, Topic: "a/b", Known: []uint16{7}}
	setWill := command.SetWill{Ref: ref, Message: will.Append(nil)}
	for want, cmd := range map[string][]byte{
		"connect||wake on n1/2":             command.AppendConnect(nil, &wake),
		"disconnect||sleep 60 s, sent to 0": command.AppendDisconnect(nil, &command.Disconnect{Ref: ref, SleepS: 60}),
		"set-will|will|":                    command.AppendSetWill(nil, &setWill),
		"set-will||no will":                 command.AppendSetWill(nil, &command.SetWill{Ref: ref}),

		"register|a/b|by broker false, known IDs [7], unknown IDs []": command.AppendRegister(nil, &register),
	} {
		batch, err := command.DecodeBatch(command.AppendBatch(nil, &command.BatchHeader{}, cmd))
		if err != nil {
			t.Fatal(err)
		}
		var c command.Command
		it := batch.Commands()
		if _, err := it.Next(&c); err != nil {
			t.Fatal(err)
		}
		r := reportCommand(&c, false)
		if r.Kind+"|"+r.Topic+"|"+r.Detail != want || r.Client != "c" || r.Payload != nil || r.Error != "" {
			t.Errorf("want %s, got %+v", want, r)
		}
	}
}
