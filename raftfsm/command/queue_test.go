package command

func queueSamples() []sample {
	o := QueueOptions{AckTimeoutS: 30, DeliveryLimit: 3, DeadLetterExpired: true, DeadLetterOverflow: true, DedupWindowS: 600}
	queue := Queue{
		Tenant: "t", Key: "$share/g/a", Op: QueueChange, Options: o, Previous: QueueOptions{DeliveryLimit: 5},
		Strategy: ShareSticky, Partitions: 4, Inbox: 7, Seq: 8, Until: 9,
	}
	member := ShareMember{Filter: queue.Key, Event: ShareOpen, Declared: true, Options: o}
	deliver := ShareDeliver{Filter: queue.Key, Options: o, Suspect: true, Reconfigure: true}
	settle := ShareSettle{Filter: queue.Key, Suspects: []Range{{From: 3, To: 5}}, Failed: 3, Failure: FailedHung}
	attempt := ShareDeliver{Options: QueueOptions{Prefetch: 8, RetryDelayS: 5, DeadLetterRejected: true, RefuseQoS0: true}, Attempt: 2}
	attempt.Message = (&Message{Topic: []byte("a"), Job: true, Attempt: 2}).Append(nil)
	rejected := Ack{Done: []Range{{From: 3, To: 3}}, Failure: FailedRejected}
	return []sample{
		{"share-deliver-attempt", KindShareDeliver, AppendShareDeliver(nil, &attempt), attempt, decoded[ShareDeliver]},
		{"ack-rejected", KindAck, AppendAck(nil, &rejected), rejected, decoded[Ack]},
		{"queue", KindQueue, AppendQueue(nil, &queue), queue, decoded[Queue]},
		{"share-member-declared", KindShareMember, AppendShareMember(nil, &member), member, decoded[ShareMember]},
		{"share-deliver-declared", KindShareDeliver, AppendShareDeliver(nil, &deliver), deliver, decoded[ShareDeliver]},
		{"share-settle-declared", KindShareSettle, AppendShareSettle(nil, &settle), settle, decoded[ShareSettle]},
	}
}
