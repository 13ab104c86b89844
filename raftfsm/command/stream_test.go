package command

func streamSamples() []sample {
	ref := SessionRef{SessionKey: SessionKey{Tenant: "t", ClientID: "c"}, Epoch: 300}
	stream := Stream{
		Tenant: "t", Key: "$stream/s", Op: StreamOpen, Offset: 9, Timeline: 2, Origin: OriginKey{Shard: 1, Seq: 5, Low: 4},
		Config: StreamConfig{ID: 1 << 63, Filter: "a/#", Partitions: 4, MaxAgeS: 60, MaxBytes: 1 << 40, DedupS: 30, CreatedAt: 1_700_000_000_000},
	}
	cursor := SetCursor{Ref: ref, Filter: "$stream/s", Cursor: "\x01\x00"}
	subscribe := Subscribe{Ref: ref, Subs: []Subscription{{Filter: "$stream/s", QoS: 1, Cursor: "\x01\x00"}}}
	backfill := Publish{Tenant: "t", Message: []byte("message"), Share: "$share/g/a"}
	configure := Configure{Settings: ShardSettings{Streams: true, DelayedMaxMessages: 7, DelayedMaxBytes: 8}}
	update := Stream{Tenant: "t", Key: "$stream/s", Op: StreamUpdate, Config: stream.Config}
	update.Keep.MaxAge, update.Keep.MaxBytes, update.Keep.Dedup = true, true, true
	receive := Receive{Ref: ref, PacketID: 7, Message: []byte("message"), Streamed: true}
	tick := Tick{Rules: TickRules, Full: FullQueue("", "a/#") + FullQueue("t", "b")}
	reopen := Stream{Key: "$stream/s", Op: StreamOpen, Base: 1 << 50}
	load := Restore{Step: RestoreLoad, At: 300, JumpPositions: true}
	recovery := Recover{At: 300}
	numbered := Import{Into: IntoStream, Numbering: []byte("numbering")}
	copied := Stream{Key: "$stream/s", Op: StreamCreate, Config: StreamConfig{ID: 1, Restoring: true, FirstPosition: 1 << 50}}
	return []sample{
		{"stream-first-position", KindStream, AppendStream(nil, &copied), copied, decoded[Stream]},
		{"stream-base", KindStream, AppendStream(nil, &reopen), reopen, decoded[Stream]},
		{"restore-positions", KindRestore, AppendRestore(nil, &load), load, decoded[Restore]},
		{"recover-positions", KindRecover, AppendRecover(nil, &recovery), recovery, decoded[Recover]},
		{"import-numbering", KindImport, AppendImport(nil, &numbered), numbered, decoded[Import]},
		{"tick-streams", KindTick, AppendTickWith(nil, 0, tick.Full), tick, decoded[Tick]},
		{"stream-update", KindStream, AppendStream(nil, &update), update, decoded[Stream]},
		{"receive-streams", KindReceive, AppendReceive(nil, &receive), receive, decoded[Receive]},
		{"stream", KindStream, AppendStream(nil, &stream), stream, decoded[Stream]},
		{"set-cursor", KindSetCursor, AppendSetCursor(nil, &cursor), cursor, decoded[SetCursor]},
		{"subscribe-streams", KindSubscribe, AppendSubscribe(nil, &subscribe), subscribe, decoded[Subscribe]},
		{"publish-streams", KindPublish, AppendPublish(nil, &backfill), backfill, decoded[Publish]},
		{"configure-streams", KindConfigure, AppendConfigure(nil, &configure), configure, decoded[Configure]},
	}
}
